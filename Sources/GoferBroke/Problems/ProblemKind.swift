// SPDX-License-Identifier: Apache-2.0
// The wording and timing of each problem code.

/// Everything that is constant about a problem code.
///
/// To add a problem, declare its ``Problem/Code``, define its kind here, list it in ``all`` and add a row to docs/TROUBLESHOOTING.md.
/// Then call `observeProblem` whenever the condition holds. Call `resolveProblem` when it ends, or give the kind a ``quietTime``.
struct ProblemKind: Sendable {
    let code: Problem.Code
    let severity: Problem.Severity
    /// The log message, and the start of ``Problem/summary``.
    let message: String
    let advice: String
    /// How long the condition must last before it is a problem.
    var delay = Duration.zero
    /// The condition ends when it has not been observed for this long. If nil, it lasts until it is resolved.
    var quietTime: Duration?

    static let all: [Self] = [
        .noSeedAnswers, .dataDirectoryFull, .dataDirectoryUnwritable, .limitReached, .sustainedPacing, .gossipNotEncrypted, .clientPortOpen,
        .clientTokenNotEncrypted, .tlsReloadFailed, .certificateExpiring, .certificateExpired, .tlsFilesUnusable,
        .advertisedAddressLoopback, .advertisedAddressLost, .advertisedAddressUnreachable, .networkTypeMismatch, .linkStalls,
        .discoveryFailed, .tooFewMembers, .revocationListOutdated, .revocationListUnmatched,
    ]

    static let noSeedAnswers = Self(
        code: .noSeedAnswers,
        severity: .warning,
        message: "cannot join the cluster: no seed answers",
        advice:
            "check that a seed is running, that its address and port are reachable from this host, and that it has matching TLS settings",
        delay: .seconds(5)
    )

    /// The wording of ``noSeedAnswers`` when a seed does answer, but it or this node refuses the other's address.
    static let joinRefusedForNetwork = Self(
        code: .noSeedAnswers,
        severity: .warning,
        message: "cannot join the cluster: a seed answers, but an address does not fit the network type",
        advice: "advertise an address that fits (--advertise), or restart the node that refuses it without Cluster.StrictNetworkType",
        delay: .seconds(5)
    )

    /// The wording of ``noSeedAnswers`` when this node itself answers at a seed that is not its own address.
    static let seedLeadsBack = Self(
        code: .noSeedAnswers,
        severity: .warning,
        message: "cannot join the cluster: a seed leads back to this node",
        advice: "add a seed that reaches another member, or set IsSeed (--mode seed) if this node is to start the cluster",
        delay: .seconds(5)
    )

    static let tooFewMembers = Self(
        code: .tooFewMembers,
        severity: .warning,
        message: "this node is not ready because it has not seen enough members",
        advice: "start the other nodes and check their seeds, or restart this node with a lower MinimumMembers",
        delay: .seconds(10)
    )

    static let dataDirectoryFull = Self(
        code: .dataDirectoryFull,
        severity: .error,
        message: "the disk is full; some changes are in memory only",
        advice: "free disk space or delete large values before you stop this node"
    )

    static let dataDirectoryUnwritable = Self(
        code: .dataDirectoryUnwritable,
        severity: .error,
        message: "disk writes are failing; some changes are in memory only",
        advice: "check the directory's permissions and its file system before you stop this node"
    )

    /// The core repeats some refusals only once a minute, so a shorter quiet time would make the problem flap.
    static let limitReached = Self(
        code: .limitReached,
        severity: .warning,
        message: "limit reached",
        advice: "reduce the number of connections, members or keys, or raise the limit in the cluster configuration",
        quietTime: .seconds(120)
    )

    /// Flow control switches on and off under a steady overload, so short gaps do not count as an end.
    static let sustainedPacing = Self(
        code: .sustainedPacing,
        severity: .warning,
        message: "changes are set faster than the cluster can replicate them",
        advice: "set fewer or smaller values, or look for a slow member or network link",
        delay: .seconds(30),
        quietTime: .seconds(5)
    )

    static let gossipNotEncrypted = Self(
        code: .gossipNotEncrypted,
        severity: .warning,
        message: "the gossip port accepts plain TCP, so any host that reaches it can join, read and write",
        advice: "give every node a shared key (gofer keygen) or a certificate (gofer cert), and move to the TLS mode require"
    )

    static let clientPortOpen = Self(
        code: .clientPortOpen,
        severity: .warning,
        message: "the client port needs no authentication, so any host that reaches it can control this node",
        advice: "set ClientTokenFile (--client-token-file), move to the TLS mode require, or turn the client port off"
    )

    static let clientTokenNotEncrypted = Self(
        code: .clientTokenNotEncrypted,
        severity: .warning,
        message: "the client port accepts tokens without TLS, so they can be read on the network",
        advice: "give this node a certificate (gofer cert) and move to the TLS mode require"
    )

    static let tlsReloadFailed = Self(
        code: .tlsReloadFailed,
        severity: .warning,
        message: "new credentials or security settings were refused; the previous ones stay in force",
        advice: "correct the files or settings before you restart this node, and send SIGHUP if you changed a setting"
    )

    static let certificateExpiring = Self(
        code: .certificateExpiring,
        severity: .warning,
        message: "a certificate expires soon",
        advice: "renew it and replace the files; the node reloads them without a restart"
    )

    static let certificateExpired = Self(
        code: .certificateExpired,
        severity: .error,
        message: "a certificate has expired, so TLS connections that depend on it fail",
        advice: "renew it and replace the files, or correct this machine's clock"
    )

    static let revocationListUnmatched = Self(
        code: .revocationListUnmatched,
        severity: .warning,
        message: "no revocation list is from a CA that this node knows, so the file may revoke nothing",
        advice: "add the current CA's list to the CRL file, or add the intermediate CA that signed the list to the CA file"
    )

    static let revocationListOutdated = Self(
        code: .revocationListOutdated,
        severity: .warning,
        message: "a revocation list is outdated; it still applies, but later revocations are unknown here",
        advice: "get the current list from the CA and replace the file of --tls-crl; the node reloads it without a restart"
    )

    static let tlsFilesUnusable = Self(
        code: .tlsFilesUnusable,
        severity: .warning,
        message: "the configured certificate files cannot be used; running without TLS",
        advice: "correct Internal.CACertFilePath, Internal.CertFilePath and Internal.KeyFilePath and send SIGHUP, or remove these keys"
    )

    static let advertisedAddressLoopback = Self(
        code: .advertisedAddressLoopback,
        severity: .warning,
        message: "this node advertises a loopback address, which other machines cannot dial",
        advice: "set Host (--node-ip) or AdvertiseAddresses (--advertise) to a reachable address, or correct the name in /etc/hosts"
    )

    static let advertisedAddressLost = Self(
        code: .advertisedAddressLost,
        severity: .error,
        message: "an address of this node is no longer assigned to this host",
        advice: "restore the address, or restart the node with the host's new address"
    )

    static let advertisedAddressUnreachable = Self(
        code: .advertisedAddressUnreachable,
        severity: .warning,
        message: "other members cannot dial this node",
        advice: "open or forward the gossip port, correct AdvertiseAddresses (--advertise), or use the network type DYNAMIC behind NAT",
        delay: .seconds(15)
    )

    /// The wording of ``advertisedAddressUnreachable`` for a wildcard, which needs no failed dial as evidence.
    static let advertisedAddressWildcard = Self(
        code: .advertisedAddressUnreachable,
        severity: .warning,
        message: "this node advertises a wildcard address, which other machines cannot dial",
        advice: "set AdvertiseAddresses (--advertise) to an address that they can reach, or omit it and pass the wildcard to --node-ip"
    )

    static let networkTypeMismatch = Self(
        code: .networkTypeMismatch,
        severity: .warning,
        message: "an advertised address does not fit the network type",
        advice: "advertise an address that fits (--advertise); the type is the cluster's and cannot change while the cluster runs, "
            + "so to allow any address, stop all nodes and start each with --cluster-network DYNAMIC"
    )

    static let linkStalls = Self(
        code: .linkStalls,
        severity: .warning,
        message: "links to a member stall after they open",
        advice: "check the MTU on the path to that member: allow ICMP, clamp the TCP MSS, or lower the interface's MTU",
        quietTime: .seconds(120)
    )

    static let discoveryFailed = Self(
        code: .discoveryFailed,
        severity: .warning,
        message: "cannot discover seeds; any addresses found earlier stay in use",
        advice: "correct the file or the command; it must give addresses that are separated by white space or commas"
    )
}
