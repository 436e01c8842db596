#include "signature_shims.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>

// Every function empties the thread's queue of errors, because TLS would take them for its own.

static EVP_PKEY *make_key(const char *type, OSSL_PARAM *parameters) {
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (parameters && context && EVP_PKEY_fromdata_init(context) == 1 &&
        EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, parameters) != 1) {
        EVP_PKEY_free(key);
        key = NULL;
    }
    EVP_PKEY_CTX_free(context);
    ERR_clear_error();
    return key;
}

EVP_PKEY *raftoral_rsa_key(const uint8_t *modulus, size_t modulus_count, const uint8_t *exponent, size_t exponent_count) {
    BIGNUM *n = BN_bin2bn(modulus, (int)modulus_count, NULL), *e = BN_bin2bn(exponent, (int)exponent_count, NULL);
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    // With the exponent 1, everybody could sign.
    bool is_built = n && e && builder && BN_is_odd(n) && BN_is_odd(e) && !BN_is_one(e) &&
                    OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) &&
                    OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e);
    OSSL_PARAM *parameters = is_built ? OSSL_PARAM_BLD_to_param(builder) : NULL;
    EVP_PKEY *key = make_key("RSA", parameters);
    OSSL_PARAM_free(parameters);
    OSSL_PARAM_BLD_free(builder);
    BN_free(n);
    BN_free(e);
    return key;
}

EVP_PKEY *raftoral_ecdsa_key(const char *curve, const uint8_t *point, size_t count) {
    OSSL_PARAM parameters[] = {OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, (char *)curve, 0),
                               OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, (void *)point, count), OSSL_PARAM_END};
    return make_key("EC", parameters);
}

EVP_PKEY *raftoral_eddsa_key(const char *curve, const uint8_t *point, size_t count) {
    OSSL_PARAM parameters[] = {OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, (void *)point, count), OSSL_PARAM_END};
    return make_key(curve, parameters);
}

void raftoral_key_free(EVP_PKEY *key) { EVP_PKEY_free(key); }

/// Writes r and s in DER, and returns the length, or 0.
static size_t encode_ecdsa(const uint8_t *signature, int half_count, uint8_t **der) {
    ECDSA_SIG *pair = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(signature, half_count, NULL), *s = BN_bin2bn(signature + half_count, half_count, NULL);
    int count = 0;
    if (pair && ECDSA_SIG_set0(pair, r, s) == 1) {
        count = i2d_ECDSA_SIG(pair, der);
    } else {
        BN_free(r);
        BN_free(s);
    }
    ECDSA_SIG_free(pair);
    return count > 0 ? (size_t)count : 0;
}

bool raftoral_key_verifies(EVP_PKEY *key, const char *digest, bool uses_pss, const uint8_t *signature, size_t signature_count,
                           const uint8_t *message, size_t message_count) {
    uint8_t *der = NULL;
    if (EVP_PKEY_is_a(key, "EC")) {
        int half_count = (EVP_PKEY_get_bits(key) + 7) / 8;
        signature_count = signature_count == 2 * (size_t)half_count ? encode_ecdsa(signature, half_count, &der) : 0;
        signature = der;
    }
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options = NULL;
    bool is_valid = signature_count > 0 && context &&
                    EVP_DigestVerifyInit_ex(context, &options, *digest ? digest : NULL, NULL, NULL, key, NULL) == 1 &&
                    (!uses_pss || (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) > 0 &&
                                   EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) > 0)) &&
                    EVP_DigestVerify(context, signature, signature_count, message, message_count) == 1;
    EVP_MD_CTX_free(context);
    OPENSSL_free(der);
    ERR_clear_error();
    return is_valid;
}
