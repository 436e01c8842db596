#include "archive_shims.h"

#include <limits.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>
#include <string.h>

enum { KEY_BYTE_COUNT = 32, TAG_BYTE_COUNT = 16 };

// TLS on the same thread needs an empty error queue: SSL_get_error(3), "Description".
static bool finish(bool succeeded) {
    if (!succeeded) ERR_clear_error();
    return succeeded;
}

bool raftoral_random_bytes(uint8_t *out, size_t count) { return finish(count <= INT_MAX && RAND_bytes(out, (int)count) == 1); }

bool raftoral_derive_key(const uint8_t *key, const uint8_t *salt, const char *info, uint8_t *out, size_t count) {
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, NULL);
    bool succeeded = context && EVP_PKEY_derive_init(context) > 0 && EVP_PKEY_CTX_set_hkdf_md(context, EVP_sha256()) > 0 &&
                     EVP_PKEY_CTX_set1_hkdf_salt(context, salt, KEY_BYTE_COUNT) > 0 &&
                     EVP_PKEY_CTX_set1_hkdf_key(context, key, KEY_BYTE_COUNT) > 0 &&
                     EVP_PKEY_CTX_add1_hkdf_info(context, (const uint8_t *)info, (int)strlen(info)) > 0 &&
                     EVP_PKEY_derive(context, out, &count) > 0;
    EVP_PKEY_CTX_free(context);
    return finish(succeeded);
}

// EVP_EncryptInit(3), "AEAD Interface": an update without output adds authenticated data, and GCM's nonce has 12 bytes by default.
bool raftoral_aes_gcm(bool encrypts, const uint8_t *secret, uint8_t *bytes, size_t header_count, size_t body_count) {
    if (header_count > INT_MAX || body_count > INT_MAX) return false;
    uint8_t *body = bytes + header_count, *tag = body + body_count, rest[EVP_MAX_BLOCK_LENGTH];
    int count = 0;
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    bool succeeded = context && EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, secret, secret + KEY_BYTE_COUNT, encrypts) == 1 &&
                     EVP_CipherUpdate(context, NULL, &count, bytes, (int)header_count) == 1 &&
                     EVP_CipherUpdate(context, body, &count, body, (int)body_count) == 1 &&
                     (encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, TAG_BYTE_COUNT, tag) == 1) &&
                     EVP_CipherFinal_ex(context, rest, &count) == 1 &&
                     (!encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, TAG_BYTE_COUNT, tag) == 1);
    EVP_CIPHER_CTX_free(context);
    return finish(succeeded);
}
