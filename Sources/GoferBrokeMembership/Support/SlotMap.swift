// SPDX-License-Identifier: Apache-2.0
// A dictionary by slot whose order depends only on its keys, so that the same inputs give the same actions.

/// A member's index in the detector's tables.
typealias Slot = Int32

/// A duration, as the detector's arithmetic uses it.
typealias Microseconds = Int64

extension Slot {
    /// This node's own slot.
    static let own: Slot = 0
}

/// A value for some of the members. It has the costs of `SlotList`.
struct SlotMap<Value: Sendable>: Sendable {
    private var keys = SlotList()
    /// In the order of the keys. An element is nil only during a change.
    private var values: [Value?] = []

    /// In ascending order.
    var slots: [Slot] {
        self.keys.items
    }

    var isEmpty: Bool {
        self.keys.isEmpty
    }

    func contains(_ slot: Slot) -> Bool {
        self.keys.contains(slot)
    }

    /// Changes a value in place, as `Dictionary` does.
    subscript(slot: Slot) -> Value? {
        get {
            self.contains(slot) ? self.values[self.keys.place(of: slot)] : nil
        }
        _modify {
            let place = self.keys.place(of: slot)
            guard self.contains(slot) else {
                var value: Value?
                yield &value
                guard value != nil else { return }
                self.keys.insert(slot)
                self.values.insert(value, at: place)
                return
            }
            yield &self.values[place]
            guard self.values[place] == nil else { return }
            self.keys.remove(slot)
            self.values.remove(at: place)
        }
    }
}
