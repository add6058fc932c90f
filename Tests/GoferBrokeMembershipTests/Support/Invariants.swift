// SPDX-License-Identifier: Apache-2.0
// Checks that the detector's tables agree with each other.

@testable import GoferBrokeMembership

extension PhiAccrualDetector {
    /// Describes the first inconsistency, if there is one.
    var brokenInvariant: String? {
        for slot in self.table.slots {
            if let fault = self.table.isUsed(slot) ? self.fault(ofMember: slot) : self.fault(ofFreeSlot: slot) {
                return "\(self.table.name(of: slot)) (\(slot)): \(fault)"
            }
        }
        for ring in self.liveRings.rings {
            for (left, right) in zip(ring, ring.dropFirst()) where left.hash > right.hash { return "ring out of order" }
        }
        let tokens = self.roundQueue.tokens
        return (0...Int64(self.settings.probeBurst) * RoundQueue.token).contains(tokens) ? nil : "tokens \(tokens)"
    }

    private func fault(ofFreeSlot slot: Slot) -> String? {
        if self.table.hasDetail(slot) { return "free, but has a detail" }
        if self.links.contains(slot) || self.rounds.contains(slot) || self.roundQueue.contains(slot) { return "free, but linked or probed" }
        if self.reports.contains(slot) || self.answers.contains(slot) { return "free, but has reports or answers" }
        if self.detours.contains(where: { $0.member == slot || $0.helper == slot }) { return "free, but part of a detour" }
        return nil
    }

    private func fault(ofMember slot: Slot) -> String? {
        let record = self.table[slot]
        if self.table.slot(of: self.table.name(of: slot)) != slot { return "not found by its name" }
        if slot == .own, record.status != .alive { return "this node is \(record.status)" }
        if (record.status == .suspect) != self.suspects.contains(slot) { return "list of suspects" }
        if (record.status == .dead) != self.deadMembers.contains(slot) { return "list of the dead" }
        let isOnRings = self.liveRings.rings.map { ring in ring.contains { $0.slot == slot } }
        if isOnRings != Array(repeating: record.isLive && record.hasDetector, count: 4) { return "rings \(isOnRings)" }
        if self.bystanders.contains(slot) != (record.isLive && !record.hasDetector) { return "list of bystanders" }
        if self.rounds[slot]?.running != nil, record.status == .left { return "has left and is probed" }
        if case .queued = self.rounds[slot], !self.roundQueue.contains(slot) { return "its round is in no queue" }
        if self.answers[slot]?.isEmpty == true { return "empty answers" }

        let reporters = self.reports[slot]?.map(\.reporter) ?? []
        if reporters.isEmpty == self.reports.contains(slot) { return "empty reports" }
        if reporters.contains(.own) != self.reportedByUs.contains(slot) { return "list of own reports" }
        if Set(reporters).count != reporters.count { return "two reports by one reporter" }
        if !reporters.allSatisfy(self.table.isUsed) { return "reported by a free slot" }
        if reporters.contains(.own), record.status == .alive || record.status == .left { return "reported, but \(record.status)" }
        return nil
    }
}
