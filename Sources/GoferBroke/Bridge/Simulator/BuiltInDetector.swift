// SPDX-License-Identifier: Apache-2.0
// Runs the C library's built-in failure detector on a simulated engine, as a C node does.

internal import CGoferBroke
internal import GoferBrokeMembership

/// Owns a `gb_detector`.
final class BuiltInDetector {
    private let detector: OpaquePointer
    /// It must outlive the detector. Nil means `malloc`.
    private let memory: EngineMemory?

    init(_ settings: DetectorSettings, engineSettings: EngineSettings, memory: EngineMemory?) throws(GoferBrokeError) {
        let operation = "open the built-in detector"
        var options = gb_detector_options()
        options.size = MemoryLayout<gb_detector_options>.stride
        options.phi_threshold = settings.phiThreshold
        options.deviation_min_us = settings.minimumDeviation.clampedMicroseconds
        options.acceptable_pause_us = settings.acceptablePause.clampedMicroseconds
        options.suspicion_min_us = settings.suspicionMinimum.clampedMicroseconds
        options.suspicion_max_us = settings.suspicionMaximum.clampedMicroseconds
        options.helper_count = UInt32(clamping: settings.helperCount)
        options.flags = GB_DETECTOR_NO_PAUSE | GB_DETECTOR_NO_HELPERS
        if !settings.isFastCrashDetectionOn { options.flags |= GB_DETECTOR_NO_FAST_CRASH }
        var c = engineSettings.c
        var info = gb_err_info()
        var detector: OpaquePointer?
        let err = gb_detector_open(&options, &c, memory?.allocator, &detector, &info)
        try GoferBrokeError.check(err, info, operation)
        guard let detector else { throw GoferBrokeError(GB_EBROKEN, operation: operation) }
        self.detector = detector
        self.memory = memory
    }

    deinit {
        gb_detector_close(self.detector)
    }

    /// Takes the engine's settings and the cluster configuration.
    func follow(_ engine: OpaquePointer) {
        gb_detector_follow_config(self.detector, engine)
    }

    func handle(_ event: UnsafePointer<gb_event>) {
        gb_detector_handle(self.detector, event)
    }

    /// Carries out all waiting actions, and describes each to `trace`.
    func act(on engine: OpaquePointer, now: UInt64, trace: ((String) -> Void)?) {
        var action = gb_action()
        while gb_detector_action_next(self.detector, &action) {
            trace?(Self.describe(action))
            gb_engine_act(engine, now, &action)
        }
    }

    private static func describe(_ action: gb_action) -> String {
        let target = action.name.text
        switch Int(action.kind) {
        case GB_ACT_PROBE: return "probes \(target)@\(action.generation) for \(action.timeout_us / 1_000) ms"
        case GB_ACT_PROBE_THROUGH: return "asks \(action.helper.text) to probe \(target)"
        case GB_ACT_ACCUSE: return "reports \(target) as suspect (incarnation \(action.incarnation)): reason \(action.reason)"
        case GB_ACT_RETRACT: return "withdraws its suspicion report on \(target)"
        case GB_ACT_SUSPECT: return "suspects \(target)"
        case GB_ACT_DEAD: return "declares \(target)@\(action.generation) dead"
        case GB_ACT_ALIVE: return "declares \(target) alive"
        default: return "takes action \(action.kind)"
        }
    }
}
