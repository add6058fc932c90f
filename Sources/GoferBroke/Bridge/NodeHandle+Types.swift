// SPDX-License-Identifier: Apache-2.0
// Finds out whether a write will change the type of a value, without copying the value.

internal import CGoferBroke

extension NodeHandle {
    /// The type of an own value, if the key is set and has another type than `type`.
    func ownType(otherThan type: DeltaValueType, group: DeltaLabel, key: DeltaLabel) -> DeltaValueType? {
        group.bytes.withUnsafeBufferPointer { group in
            key.bytes.withUnsafeBufferPointer { key in self.ownType(otherThan: type, group: group, key: key) }
        }
    }

    /// The same for a borrowed group and key.
    func ownType(otherThan type: DeltaValueType, group: UnsafeBufferPointer<UInt8>, key: UnsafeBufferPointer<UInt8>) -> DeltaValueType? {
        let found: DeltaValueType?? = self.withCore { node -> DeltaValueType? in
            var record: OpaquePointer?
            let err = gb_node_get(node, gb_node_name(node), DeltaLane.user.rawValue, gb_slice(group), gb_slice(key), &record, nil)
            guard err == GB_OK, let record else { return nil }
            defer { gb_node_record_release(node, record) }
            var view = gb_delta()
            gb_record_view(record, &view)
            return view.type == type.rawValue ? nil : DeltaValueType(rawValue: view.type)
        }
        return found ?? nil
    }

    /// The type of a shared value, if `write` replaces it with a value of another type.
    func sharedType(changedBy write: SharedWrite) -> DeltaValueType? {
        guard let type = write.value?.type else { return nil }
        let found: DeltaValueType?? = self.withCore { node -> DeltaValueType? in
            var view = gb_shared_value()
            var record: OpaquePointer?
            guard write.name.withC({ gb_node_get_shared(node, $0, $1, &view, &record) }) == GB_OK else { return nil }
            gb_node_record_release(node, record)
            return view.type == type.rawValue ? nil : DeltaValueType(rawValue: view.type)
        }
        return found ?? nil
    }
}
