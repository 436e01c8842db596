// Checks a context's own certificate as the other side of a connection would.
#include "openssl_shims.h"
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

static int ignore_own_dates(int is_accepted, X509_STORE_CTX *check) {
    int error = X509_STORE_CTX_get_error(check);
    bool is_date = error == X509_V_ERR_CERT_HAS_EXPIRED || error == X509_V_ERR_CERT_NOT_YET_VALID;
    return is_accepted || (is_date && X509_STORE_CTX_get_error_depth(check) == 0);
}

const char *raftoral_tls_chain_failure(raftoral_tls_context *context, bool as_server) {
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(context, &chain);
    X509 *certificate = SSL_CTX_get0_certificate(context);
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    const char *failure = "no memory";
    if (check && X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), certificate, chain) == 1) {
        X509_STORE_CTX_set_default(check, as_server ? "ssl_server" : "ssl_client");
        X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), SSL_CTX_get_security_level(context));
        X509_STORE_CTX_set_verify_cb(check, ignore_own_dates);
        failure = X509_verify_cert(check) == 1 ? NULL : X509_verify_cert_error_string(X509_STORE_CTX_get_error(check));
    }
    X509_STORE_CTX_free(check);
    ERR_clear_error();
    return failure;
}

bool raftoral_tls_names_host(raftoral_tls_context *context, const char *host) {
    X509 *certificate = SSL_CTX_get0_certificate(context);
    if (!certificate) return false;
    enum { no_address = -2 };
    int result = X509_check_ip_asc(certificate, host, 0);
    if (result == no_address) result = X509_check_host(certificate, host, 0, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, NULL);
    ERR_clear_error();
    return result == 1;
}
