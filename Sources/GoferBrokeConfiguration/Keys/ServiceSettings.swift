// SPDX-License-Identifier: Apache-2.0
// The keys for the services and health checks of `gofer node`.

extension NodeConfiguration {
    /// A node in an application ignores these. It announces its instances through the catalog.
    package struct Services: Sendable, Hashable {
        /// Ordered by id, and without their checks.
        package var instances: [ServiceRegistration] = []
        package var checks: [ServiceCheck] = []
        /// From the start of one run of a check to the start of the next.
        package var interval = Duration.seconds(2)
        package var timeout = Duration.seconds(2)
        /// The failures in a row that withdraw a service.
        package var failures = 2
        /// The successes in a row that offer a service.
        package var successes = 1
        /// Empty means the system's trust store.
        package var tlsCAFile = ""
        package var verifiesTLS = true
        package var restartGrace = Duration.seconds(10)

        package init() {}

        // The texts are checked before they are set.
        var instancesText: String {
            get { instances.map(\.text).joined(separator: ",") }
            set { instances = (try? ServiceRegistration.list(newValue)) ?? [] }
        }

        var checksText: String {
            get { ScriptHandler.joined(checks.map(\.text)) }
            set { checks = (try? ServiceCheck.list(newValue)) ?? [] }
        }
    }

    static let serviceSettings: [Setting<NodeConfiguration>] = [
        .name(
            "Services",
            \.services.instancesText,
            bytes: 0...ServiceName.textSizeMax,
            .live,
            "The services of this node as `NAME=PORT,NAME=PORT`, or as a block in a file; see [SERVICES.md](../build/SERVICES.md)"
        ),
        .name(
            "Checks",
            \.services.checksText,
            bytes: 0...ServiceName.textSizeMax,
            .live,
            "One health check as `ID=URL`, `ID=exec:COMMAND` or `ID=ttl:TIME`, or a list or block of up to 20000"
        ),
        .duration("CheckInterval", \.services.interval, checkTimes, .live, "Time between two runs of a check"),
        .duration("CheckTimeout", \.services.timeout, checkTimes, .live, "A check that takes longer has failed"),
        .integer("CheckFailures", \.services.failures, 1...100, .live, "Failed checks in a row that withdraw a service"),
        .integer("CheckSuccesses", \.services.successes, 1...100, .live, "Passed checks in a row that offer a service"),
        .name(
            "CheckCAFile",
            \.services.tlsCAFile,
            bytes: 0...4_096,
            .live,
            "A PEM file with the authorities that HTTPS checks trust, instead of the system's"
        ),
        .boolean("CheckVerifyTLS", \.services.verifiesTLS, .live, "Whether HTTPS checks verify the server's certificate"),
        .duration("RestartGrace", \.services.restartGrace, .zero ... .seconds(300), .live, "How long instances stay offered after SIGUSR2"),
    ]

    private static let checkTimes = Duration.milliseconds(50) ... .seconds(3_600)
}

extension ConfigurationKey {
    /// Whether the value is a list of `NAME=VALUE`, which a file may also write as a block.
    var takesServiceEntries: Bool { document == .node && (path == "Services" || path == "Checks") }

    /// The canonical value of a key above that has a syntax of its own, and nil for other keys.
    func serviceValue(of text: String) throws(ValueProblem) -> SettingValue? {
        guard document == .node else { return nil }
        var services = NodeConfiguration.Services()
        switch path {
        case "Services":
            services.instances = try ServiceRegistration.list(text)
            return try type.value(of: services.instancesText)
        case "Checks":
            services.checks = try ServiceCheck.list(text)
            return try type.value(of: services.checksText)
        default: return nil
        }
    }

    /// The entries of two layers together; for a name that both have, those of the higher one. Nil if a text is not valid.
    ///
    /// If a layer replaced the whole list, one `--check` would leave the file's other services unchecked.
    func serviceEntries(_ higher: String, over lower: String) -> String? {
        var services = NodeConfiguration.Services()
        if path == "Services", let high = try? ServiceRegistration.list(higher), let low = try? ServiceRegistration.list(lower) {
            let ids = Set(high.map(\.id))
            services.instances = high + low.filter { !ids.contains($0.id) }
            return services.instancesText
        }
        guard path == "Checks", let high = try? ServiceCheck.list(higher), let low = try? ServiceCheck.list(lower) else { return nil }
        let ids = Set(high.map(\.service))
        services.checks = high + low.filter { !ids.contains($0.service) }
        return services.checksText
    }

    /// Reads a list or block of `Services` or `Checks`, so that an error points at its entry.
    func serviceEntries(in value: ConfigurationValue) throws(ValueProblem) -> SettingValue {
        var entries: [(name: String?, value: ConfigurationValue)] = []
        switch value.content {
        case .scalar(let scalar): return try self.value(of: scalar.text)
        case .array(let elements): entries = elements.map { (nil, $0) }
        case .block(let block):
            let innerKeys = path == "Checks" ? ["check"] + ServiceRegistration.Check.options : ServiceRegistration.blockKeys
            for statement in block.statements {
                try statement.refuseDots(unlessBefore: innerKeys, key: path)
                if path == "Checks", statement.key.contains("=") {
                    let problem = ValueProblem(code: .wrongType, expected: "an id without = for a check", found: "an = in the id")
                    throw statement.placing(problem, key: path)
                }
                if case .array(let elements) = statement.value.content {
                    entries += elements.map { (statement.key, $0) }
                } else {
                    entries.append((statement.key, statement.value))
                }
            }
        }
        let texts = try entries.map { name, value throws(ValueProblem) -> String in
            do throws(ValueProblem) {
                let entry: String
                let prefix = name.map { $0 + "=" } ?? ""
                switch value.content {
                case .scalar(let scalar): entry = prefix + scalar.text
                case .block(let block) where path == "Checks": entry = try prefix + ServiceRegistration.Check.text(of: block)
                case .block(let block): entry = try ServiceRegistration(name: name, block: block).text
                case .array:
                    let example = path == "Checks" ? "web = \"http://127.0.0.1:8000/health\"" : "web = 8000"
                    throw ValueProblem(code: .wrongType, expected: "entries such as \(example)", found: value.shown)
                }
                _ = try self.value(of: ScriptHandler.joined([entry]))
                return entry
            } catch {
                throw ValueProblem(placed: error.placed ?? error.error(at: value.position, key: path))
            }
        }
        return try self.value(of: ScriptHandler.joined(texts))
    }
}
