// SPDX-License-Identifier: Apache-2.0
// The problems and metrics of balancers and balanced servers.

public import GoferBroke

extension Problem.Code {
    /// A balancer has ejected a member again and again for over a minute, because it fails requests that others serve.
    public static let balancerMemberFailing = Self(rawValue: "balancer_member_failing")
}

extension NodeRuntime {
    func reportFailing(_ members: [String], balancer name: String) {
        let names = members.prefix(5).joined(separator: ", ") + (members.count > 5 ? " and \(members.count - 5) more" : "")
        self.report(
            .balancerMemberFailing,
            message: "A member keeps failing requests that other members serve, so a load balancer has ejected it.",
            detail: "the balancer \"\(name)\" has ejected \(names) repeatedly for over \(OutlierDetector.lastingTime)",
            advice: "Check the handlers and the load of the named members. A member is used again once it recovers or restarts.",
            quietTime: BalancerState.reportInterval * 3
        )
    }
}

extension MetricFamily {
    init(balancer name: String, _ metric: String, _ kind: Kind, _ value: Int, _ help: String) {
        self.init(name: "balancer_\(metric)", kind: kind, help: help, samples: [Sample(Double(value), labels: ["name": name])])
    }
}
