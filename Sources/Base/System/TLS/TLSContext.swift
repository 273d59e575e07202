// Loads certificates, keys and the other TLS settings into OpenSSL.

package import ApusConfiguration
internal import CApusOpenSSL

package struct TLSError: Error, CustomStringConvertible {
    package let description: String

    /// Appends the first error in this thread's OpenSSL error queue to `text`, and clears the queue.
    package init(_ text: String) {
        let code = ERR_get_error()
        ERR_clear_error()
        var room = [CChar](repeating: 0, count: 256)
        unsafe ERR_error_string_n(code, &room, room.count)
        let reason = String(decoding: room.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        description = code == 0 ? text : "\(text): \(reason)"
    }
}

/// The settings that new connections get. A reload creates a new context, and open connections keep theirs.
///
/// Memory: owns one reference to OpenSSL's context. Thread: any; the settings do not change after `init`.
@safe
package final class TLSContext: @unchecked Sendable {
    let handle: OpaquePointer

    package init(_ settings: TLSSettings, identity: TLSSettings.Identity?, alternative: TLSSettings.Identity? = nil)
        throws(TLSError)
    {
        // Other threads may still encrypt while the process exits, so OpenSSL must not free its tables then.
        OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
        guard let handle = unsafe SSL_CTX_new(TLS_method()) else { throw TLSError("Failed to start OpenSSL") }
        unsafe self.handle = handle
        add(APUS_COMMON_TLS_OPTIONS)
        // Without read-ahead, each record costs two system calls: one for its header, and one for the rest.
        set(SSL_CTRL_SET_READ_AHEAD, to: 1)
        try allow(protocols: settings.protocols)
        try chooseCiphers(settings)
        if let identity { try load(identity) }
        try loadAuthorities(settings)
        if identity != nil { completeChain() }
        if let alternative { try load(alternative: alternative) }
        try loadDiffieHellman(settings.diffieHellmanFile)
        configureSessions(settings)
        ERR_clear_error()
    }

    deinit { unsafe SSL_CTX_free(handle) }

    package var certificate: Certificate? { unsafe Certificate(SSL_CTX_get0_certificate(handle)) }

    /// Trusts the authorities of the operating system. Call this before the first connection.
    func trustSystemAuthorities() throws(TLSError) {
        guard unsafe SSL_CTX_set_default_verify_paths(handle) == 1 else {
            throw TLSError("Failed to load the certificate authorities of the system")
        }
    }

    private func add(_ options: UInt64) { unsafe SSL_CTX_set_options(handle, options) }
    private func set(_ control: Int32, to value: Int) { unsafe SSL_CTX_ctrl(handle, control, value, nil) }

    /// Builds the chain of a certificate that has come without one. Otherwise OpenSSL does so for each connection.
    private func completeChain() {
        var chain: OpaquePointer?
        unsafe SSL_CTX_ctrl(handle, SSL_CTRL_GET_CHAIN_CERTS, 0, &chain)
        if unsafe chain == nil { set(SSL_CTRL_BUILD_CERT_CHAIN, to: Int(SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR)) }
    }

    private func allow(protocols: String) throws(TLSError) {
        let bans = [
            "tlsv1": APUS_NO_TLS_1_0, "tlsv1.1": APUS_NO_TLS_1_1, "tlsv1.2": APUS_NO_TLS_1_2,
            "tlsv1.3": APUS_NO_TLS_1_3,
        ]
        let text = protocols.isEmpty ? "tlsv1.2 tlsv1.3" : protocols.lowercased()
        let names = text.split(separator: " ").map(String.init)
        guard !names.isEmpty, names.allSatisfy({ bans[$0] != nil }) else {
            throw TLSError(
                "Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'."
            )
        }
        for (name, ban) in bans where !names.contains(name) { add(ban) }
    }

    private func chooseCiphers(_ settings: TLSSettings) throws(TLSError) {
        if settings.prefersServerCiphers { add(APUS_PREFER_SERVER_CIPHERS) }
        if !settings.ciphers.isEmpty, unsafe SSL_CTX_set_cipher_list(handle, settings.ciphers) != 1 {
            throw TLSError("Failed to configure ciphers: \(settings.ciphers)")
        }
        if !settings.cipherSuites.isEmpty, unsafe SSL_CTX_set_ciphersuites(handle, settings.cipherSuites) != 1 {
            throw TLSError("Failed to configure ciphersuites: \(settings.cipherSuites)")
        }
        var groups = Array(settings.groups.utf8) + [0]
        if !settings.groups.isEmpty, unsafe SSL_CTX_ctrl(handle, SSL_CTRL_SET_GROUPS_LIST, 0, &groups) != 1 {
            throw TLSError("Failed to configure tls-groups: \(settings.groups)")
        }
    }

    /// OpenSSL keeps one certificate for each type of key. The first one stays that of `certificate`.
    private func load(alternative: TLSSettings.Identity) throws(TLSError) {
        guard !alternative.certificateFile.isEmpty, !alternative.keyFile.isEmpty else {
            throw TLSError("tls-alt-cert-file and tls-alt-key-file must be set together")
        }
        let first = unsafe X509_dup(SSL_CTX_get0_certificate(handle))
        defer { unsafe X509_free(first) }
        try load(alternative)
        completeChain()
        guard unsafe SSL_CTX_ctrl(handle, SSL_CTRL_SELECT_CURRENT_CERT, 0, UnsafeMutableRawPointer(first)) == 1 else {
            throw TLSError("tls-alt-cert-file must have another type of key than tls-cert-file")
        }
    }

    private func load(_ identity: TLSSettings.Identity) throws(TLSError) {
        guard !identity.certificateFile.isEmpty else { throw TLSError("No tls-cert-file configured!") }
        guard !identity.keyFile.isEmpty else { throw TLSError("No tls-key-file configured!") }
        guard unsafe SSL_CTX_use_certificate_chain_file(handle, identity.certificateFile) == 1 else {
            throw TLSError("Failed to load certificate: \(identity.certificateFile)")
        }
        // An empty password is passed, too. OpenSSL would otherwise ask for one on the terminal.
        var password = identity.password + [0]
        let isLoaded = unsafe password.withUnsafeMutableBytes { password in
            unsafe SSL_CTX_set_default_passwd_cb_userdata(handle, password.baseAddress)
            defer { unsafe SSL_CTX_set_default_passwd_cb_userdata(handle, nil) }
            return unsafe SSL_CTX_use_PrivateKey_file(handle, identity.keyFile, SSL_FILETYPE_PEM) == 1
        }
        guard isLoaded, unsafe SSL_CTX_check_private_key(handle) == 1 else {
            throw TLSError("Failed to load private key: \(identity.keyFile)")
        }
    }

    private func loadAuthorities(_ settings: TLSSettings) throws(TLSError) {
        let (file, folder) = (settings.authorityFile, settings.authorityFolder)
        let verifies = settings.clientAuthentication != .no || settings.encryptsCluster || settings.encryptsReplication
        if verifies, file.isEmpty, folder.isEmpty {
            throw TLSError(
                "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or "
                    + "tls-auth-clients are enabled!"
            )
        }
        guard unsafe file.isEmpty || SSL_CTX_load_verify_file(handle, file) == 1,
            unsafe folder.isEmpty || SSL_CTX_load_verify_dir(handle, folder) == 1
        else { throw TLSError("Failed to configure CA certificate(s) file/directory") }
    }

    private func loadDiffieHellman(_ path: String) throws(TLSError) {
        guard !path.isEmpty else { return set(SSL_CTRL_SET_DH_AUTO, to: 1) }
        let failure = "Failed to load DH params file: \(path)"
        guard let file = unsafe BIO_new_file(path, "r") else { throw TLSError(failure) }
        defer { unsafe BIO_free(file) }
        guard let parameters = unsafe PEM_read_bio_Parameters(file, nil) else { throw TLSError(failure) }
        guard unsafe EVP_PKEY_is_a(parameters, "DH") == 1, unsafe SSL_CTX_set0_tmp_dh_pkey(handle, parameters) == 1
        else {
            unsafe EVP_PKEY_free(parameters)
            throw TLSError(failure)
        }
    }

    private func configureSessions(_ settings: TLSSettings) {
        guard settings.cachesSessions else {
            set(SSL_CTRL_SET_SESS_CACHE_MODE, to: Int(SSL_SESS_CACHE_OFF))
            unsafe SSL_CTX_set_num_tickets(handle, 0)
            return add(APUS_NO_TICKETS)
        }
        // The default is two tickets. For each one, OpenSSL 3.0 parses the client's certificate again, which is slow.
        unsafe SSL_CTX_set_num_tickets(handle, 1)
        set(SSL_CTRL_SET_SESS_CACHE_SIZE, to: settings.sessionCacheCapacity)
        unsafe SSL_CTX_set_timeout(handle, settings.sessionSeconds)
    }
}
