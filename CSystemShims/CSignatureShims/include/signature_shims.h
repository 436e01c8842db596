// The public keys and signatures of JWTs (RFC 7518 §3, RFC 8037), by OpenSSL. Numbers are big-endian.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct evp_pkey_st;

/// These three return NULL for what is no key. A point of ECDSA is uncompressed: 4, x, y.
struct evp_pkey_st *raftoral_rsa_key(const uint8_t *modulus, size_t modulus_count, const uint8_t *exponent, size_t exponent_count);
struct evp_pkey_st *raftoral_ecdsa_key(const char *curve, const uint8_t *point, size_t count);
struct evp_pkey_st *raftoral_eddsa_key(const char *curve, const uint8_t *point, size_t count);

void raftoral_key_free(struct evp_pkey_st *key);

/// `digest` is a name such as SHA256, or empty for EdDSA. A signature of ECDSA is r and s, each as long as a coordinate.
bool raftoral_key_verifies(struct evp_pkey_st *key, const char *digest, bool uses_pss, const uint8_t *signature,
                           size_t signature_count, const uint8_t *message, size_t message_count);
