// Adds the bearer token TOKEN to every request of a program that is linked with --wrap=nghttp2_submit_request.
// nghttp2 sends it whole each time, in Huffman's code.
#include <nghttp2/nghttp2.h>
#include <string.h>

__typeof__(nghttp2_submit_request) __real_nghttp2_submit_request;

int32_t __wrap_nghttp2_submit_request(nghttp2_session *session, const nghttp2_priority_spec *priority, const nghttp2_nv *fields,
                                      size_t count, const nghttp2_data_provider *body, void *call) {
  static uint8_t name[] = "authorization", value[] = "Bearer " TOKEN;
  nghttp2_nv all[count + 1];
  memcpy(all, fields, count * sizeof *fields);
  all[count] = (nghttp2_nv){name, value, sizeof name - 1, sizeof value - 1, 0};
  return __real_nghttp2_submit_request(session, priority, all, count + 1, body, call);
}
