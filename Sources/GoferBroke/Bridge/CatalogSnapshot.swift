// SPDX-License-Identifier: Apache-2.0
// What the catalog passes on to the next process at an announced restart. These calls wait for the loop.

internal import CGoferBroke

extension NodeHandle {
    func catalogSnapshot() throws(GoferBrokeError) -> [UInt8] {
        let buffer = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: Int(GB_CATALOG_SNAPSHOT_SIZE_MAX))
        defer { buffer.deallocate() }
        var size = 0
        let err = self.withCore { gb_bridge_catalog_snapshot($0, buffer.baseAddress, buffer.count, &size) }
        try GoferBrokeError.check(err ?? GB_ECLOSED, "save the service catalog")
        return Array(buffer[..<size])
    }

    func inheritCatalog(_ snapshot: [UInt8]) throws(GoferBrokeError) {
        let err = snapshot.withUnsafeBufferPointer { bytes in
            self.withCore { gb_bridge_catalog_inherit($0, gb_slice(bytes)) }
        }
        try GoferBrokeError.check(err ?? GB_ECLOSED, "restore the service catalog")
    }
}
