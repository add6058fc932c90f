// SPDX-License-Identifier: Apache-2.0
// The sorted index of key names from which a listing reads, and the memory that all listings share for it.

/// The memory that pages may use beyond their own ``ListPage/ownSize``.
final class ListAllowance: Sendable {
    static let process = ListAllowance(size: 32 << 20)

    private let free: Mutex<Int>

    init(size: Int) {
        self.free = Mutex(size)
    }

    var freeSize: Int { self.free.withLock { $0 } }

    /// A part of the allowance, which returns when the share is released.
    final class Share: Sendable {
        let size: Int
        private let allowance: ListAllowance

        /// Takes `wanted` bytes, or all that are left.
        init(_ wanted: Int, of allowance: ListAllowance) {
            self.allowance = allowance
            self.size = allowance.free.withLock { free in
                let size = min(max(wanted, 0), free)
                free -= size
                return size
            }
        }

        deinit {
            self.allowance.free.withLock { [size] in $0 += size }
        }
    }
}

/// A position in the sorted order.
struct ListPlace: Sendable {
    /// The group followed by the key.
    var name: [UInt8] = []
    var groupSize = 0
    var owner = 0

    var group: DeltaLabel { DeltaLabel(bytes: Array(self.name[..<self.groupSize])) }
    var key: DeltaLabel { DeltaLabel(bytes: Array(self.name[self.groupSize...])) }

    func compare(_ other: BorrowedKey) -> Int {
        self.name.withUnsafeBufferPointer { name in
            BorrowedKey(group: .init(rebasing: name[..<self.groupSize]), key: .init(rebasing: name[self.groupSize...])).compare(other)
        }
    }
}

/// Sorted places, which are read once and in order.
///
/// The core keeps keys unordered, so a page costs one pass over all of them. One page usually holds a whole listing. If it cannot, it
/// holds the smallest keys, and the next pass continues after them.
struct ListPage: Sendable {
    /// The bytes that a page may use when other listings hold the whole allowance.
    static let ownSize = 512 << 10
    static let sizeMax = 16 << 20

    /// For each place: the owner, the group's size, how many bytes of the previous name it repeats, how many follow, and those bytes.
    private var bytes: [UInt8] = []
    private var offset = 0
    private var share: ListAllowance.Share?
    /// The place that ``advance()`` has reached.
    private(set) var place = ListPlace()
    /// Whether no key was left out for lack of room.
    private(set) var isLast = false

    /// Moves to the next place. At the end it returns false, frees the page's memory and keeps ``place``.
    mutating func advance() -> Bool {
        guard self.offset < self.bytes.count else {
            (self.bytes, self.share) = ([], nil)
            return false
        }
        self.place.owner = self.readNumber()
        self.place.groupSize = self.readNumber()
        let repeated = self.readNumber()
        let added = self.readNumber()
        self.place.name.removeLast(self.place.name.count - repeated)
        self.place.name += self.bytes[self.offset..<self.offset + added]
        self.offset += added
        return true
    }

    /// Seven bits in each byte, lowest first. The high bit says that more follow.
    private mutating func append(number: Int) {
        var rest = number
        while rest >= 0x80 {
            self.bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        self.bytes.append(UInt8(rest))
    }

    private mutating func readNumber() -> Int {
        var (number, shift) = (0, 0)
        while true {
            let byte = self.bytes[self.offset]
            self.offset += 1
            number |= Int(byte & 0x7f) << shift
            if byte < 0x80 { return number }
            shift += 7
        }
    }

    /// Collects the smallest of the offered keys. It exists only during a pass, and holds up to twice the size of its page.
    struct Builder {
        private struct Entry {
            /// No smaller than the numbers of a place in the page.
            static let size = MemoryLayout<Entry>.stride

            var start: UInt32
            let owner: UInt32
            let groupSize: UInt16
            let keySize: UInt16

            var range: Range<Int> { Int(self.start)..<Int(self.start) + Int(self.groupSize) + Int(self.keySize) }

            func key(in names: UnsafeBufferPointer<UInt8>) -> BorrowedKey {
                let (range, middle) = (self.range, Int(self.start) + Int(self.groupSize))
                return BorrowedKey(
                    group: .init(rebasing: names[range.lowerBound..<middle]),
                    key: .init(rebasing: names[middle..<range.upperBound])
                )
            }
        }

        private let allowance: ListAllowance
        private let limit: Int
        private var entries: [Entry] = []
        private var names: [UInt8] = []
        /// The first place that did not fit.
        private var ceiling: ListPlace?

        init(allowance: ListAllowance = .process) {
            self.allowance = allowance
            self.limit = min(ListPage.ownSize + allowance.freeSize, ListPage.sizeMax)
        }

        private var size: Int { self.names.count + self.entries.count * Entry.size }

        /// Owners must be offered in ascending order.
        mutating func offer(_ key: BorrowedKey, owner: Int) {
            if let ceiling, ceiling.compare(key) <= 0 { return }
            let (groupSize, keySize) = (UInt16(key.group.count), UInt16(key.key.count))
            self.entries.append(Entry(start: UInt32(self.names.count), owner: UInt32(owner), groupSize: groupSize, keySize: keySize))
            self.names += key.group
            self.names += key.key
            if self.size > 2 * self.limit { self.trim() }
        }

        /// Sorts the entries and drops those that do not fit.
        private mutating func trim() {
            let names = self.names
            names.withUnsafeBufferPointer { names in
                self.entries.sort { left, right in
                    let order = left.key(in: names).compare(right.key(in: names))
                    return order != 0 ? order < 0 : left.owner < right.owner
                }
            }
            guard self.size > self.limit else { return }
            self.names = []
            for index in self.entries.indices {
                let entry = self.entries[index]
                guard self.names.count + entry.range.count + (index + 1) * Entry.size <= self.limit else {
                    self.ceiling = ListPlace(name: Array(names[entry.range]), groupSize: Int(entry.groupSize))
                    return self.entries.removeSubrange(index...)
                }
                self.entries[index].start = UInt32(self.names.count)
                self.names += names[entry.range]
            }
        }

        mutating func finish() -> ListPage {
            self.trim()
            var page = self.pack(within: self.limit)
            let share = ListAllowance.Share(page.bytes.count - ListPage.ownSize, of: self.allowance)
            // Another listing may have taken the allowance during this pass.
            if page.bytes.count > ListPage.ownSize + share.size { page = self.pack(within: ListPage.ownSize + share.size) }
            // A copy has no spare capacity.
            page.bytes = page.bytes.withUnsafeBufferPointer { Array($0) }
            page.share = share
            return page
        }

        private func pack(within limit: Int) -> ListPage {
            var page = ListPage()
            var previous = 0..<0
            for entry in self.entries {
                let range = entry.range
                var repeated = 0
                while repeated < min(range.count, previous.count),
                    self.names[range.lowerBound + repeated] == self.names[previous.lowerBound + repeated]
                {
                    repeated += 1
                }
                guard page.bytes.count + Entry.size + range.count - repeated <= limit else { return page }
                page.append(number: Int(entry.owner))
                page.append(number: Int(entry.groupSize))
                page.append(number: repeated)
                page.append(number: range.count - repeated)
                page.bytes += self.names[range.dropFirst(repeated)]
                previous = range
            }
            page.isLast = self.ceiling == nil
            return page
        }
    }
}
