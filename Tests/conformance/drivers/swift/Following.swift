// SPDX-License-Identifier: Apache-2.0
// The command `convert`, which the Swift driver has as a node and as a client.

import GoferBroke

extension FollowedGroup {
    /// Reads a key with a default of the named type.
    func convert(_ type: String, key: String, default word: String) throws -> String {
        switch type {
        case "bool": return "\(self.value(of: key, default: word == "true"))"
        case "int": return "\(self.value(of: key, default: try parse(word, as: Int.self)))"
        case "float64": return "\(self.value(of: key, default: try parse(word, as: Double.self)))"
        case "string": return hex(self.value(of: key, default: text(fromHex: word)).utf8)
        case "bytes":
            let value: [UInt8] = self.value(of: key, default: bytes(fromHex: word))
            return hex(value)
        default: throw BadCommand(word: type)
        }
    }
}
