// SPDX-License-Identifier: Apache-2.0
// Reads a member's addresses from its node record.

internal import CGoferBroke

extension NodeHandle {
    func advertisedHosts(of member: String) -> [String] {
        let bytes = self.value(lane: .membership, group: "node", key: "self", type: .bytes, from: member) ?? []
        return bytes.withUnsafeBufferPointer { bytes in
            var record = gb_node_record()
            guard !bytes.isEmpty, gb_node_record_decode(gb_slice(bytes), &record) == GB_OK else { return [] }
            let count = Int(record.address_count)
            return withUnsafeBytes(of: record.addresses) { $0.assumingMemoryBound(to: gb_address.self).prefix(count).map { $0.host.text } }
        }
    }
}
