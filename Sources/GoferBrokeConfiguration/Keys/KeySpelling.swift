// SPDX-License-Identifier: Apache-2.0
// Matches keys, flags and variable names in any letter case and with any word separator.

extension String {
    /// The name in lower case and without word separators: `LogLevel`, `log_level` and `log-level` all give `loglevel`.
    package var foldedName: String {
        let kept = utf8.filter { byte in
            switch Unicode.Scalar(byte) {
            case "_", "-", ".", " ": false
            default: true
            }
        }
        return String(decoding: kept.map { (0x41...0x5A).contains($0) ? $0 + 0x20 : $0 }, as: UTF8.self)
    }
}

extension ConfigurationKeys {
    /// The documented path of a key, given any spelling of it or of its alias. Nil for an unknown key.
    package static func mainPath(of typed: String, in document: ConfigurationDocumentKind) -> String? {
        let folded = typed.foldedName
        return keys(of: document).first { $0.foldedPath == folded }.map { $0.aliasOf ?? $0.path }
    }
}

extension ConfigurationBlock {
    /// The value of the first statement whose key is any spelling of `name`.
    func value(spelledLike name: String) -> ConfigurationValue? {
        let folded = name.foldedName
        return statements.first { $0.key.foldedName == folded }?.value
    }
}
