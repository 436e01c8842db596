// The cryptography of the archive, by OpenSSL. Each function returns false if OpenSSL fails.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// Fills `out` with bytes that nobody can guess.
bool raftoral_random_bytes(uint8_t *out, size_t count);

/// HKDF with SHA-256 (RFC 5869). `key` and `salt` have 32 bytes.
bool raftoral_derive_key(const uint8_t *key, const uint8_t *salt, const char *info, uint8_t *out, size_t count);

/// AES-256-GCM in place. `secret` has 32 bytes of key and 12 of nonce. `bytes` has `header_count` bytes that are only
/// authenticated, then `body_count` bytes, then the 16 bytes of the tag. A decryption also fails if the tag is wrong.
bool raftoral_aes_gcm(bool encrypts, const uint8_t *secret, uint8_t *bytes, size_t header_count, size_t body_count);
