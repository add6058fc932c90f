// SPDX-License-Identifier: Apache-2.0
// An allocator whose blocks can be saved and put back, as a snapshot of a virtual machine does with a process.

internal import CGoferBroke

/// The engine and its detector have no state outside their allocator's blocks, so the blocks are the whole process.
final class EngineMemory {
    /// The pointer is valid until this object is deallocated.
    let allocator = UnsafeMutablePointer<gb_allocator>.allocate(capacity: 1)
    /// The sizes of the blocks that are in use.
    private var sizes: [UnsafeMutableRawPointer: Int] = [:]
    /// The blocks of the snapshot stay allocated, because the saved bytes have pointers to them.
    private var snapshot: [UnsafeMutableRawPointer: [UInt8]] = [:]

    /// That of `malloc`.
    private static let alignment = 16

    init() {
        let allocator = gb_allocator(
            user: Unmanaged.passUnretained(self).toOpaque(),
            malloc: { user, size in EngineMemory.of(user)?.allocate(size) },
            realloc: { user, block, size in EngineMemory.of(user)?.move(block, toSize: size) },
            free: { user, block in EngineMemory.of(user)?.release(block) }
        )
        self.allocator.initialize(to: allocator)
    }

    deinit {
        for block in Set(self.sizes.keys).union(self.snapshot.keys) {
            block.deallocate()
        }
        self.allocator.deallocate()
    }

    /// Replaces the earlier snapshot.
    func takeSnapshot() {
        for block in self.snapshot.keys where self.sizes[block] == nil {
            block.deallocate()
        }
        self.snapshot = [:]
        for (block, size) in self.sizes {
            self.snapshot[block] = Array(UnsafeRawBufferPointer(start: block, count: size))
        }
    }

    func revert() {
        precondition(!self.snapshot.isEmpty, "no snapshot was taken")
        for block in self.sizes.keys where self.snapshot[block] == nil {
            block.deallocate()
        }
        self.sizes = self.snapshot.mapValues(\.count)
        for (block, bytes) in self.snapshot {
            UnsafeMutableRawBufferPointer(start: block, count: bytes.count).copyBytes(from: bytes)
        }
    }

    private static func of(_ user: UnsafeMutableRawPointer?) -> EngineMemory? {
        user.map { Unmanaged<EngineMemory>.fromOpaque($0).takeUnretainedValue() }
    }

    private func allocate(_ size: Int) -> UnsafeMutableRawPointer {
        let block = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: Self.alignment)
        self.sizes[block] = size
        return block
    }

    private func move(_ block: UnsafeMutableRawPointer?, toSize size: Int) -> UnsafeMutableRawPointer {
        let moved = self.allocate(size)
        if let block, let oldSize = self.sizes[block] { moved.copyMemory(from: block, byteCount: min(oldSize, size)) }
        self.release(block)
        return moved
    }

    private func release(_ block: UnsafeMutableRawPointer?) {
        guard let block else { return }
        let size = self.sizes.removeValue(forKey: block)
        precondition(size != nil, "a block was freed twice")
        if self.snapshot[block] == nil { block.deallocate() }
    }
}
