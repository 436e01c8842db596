"""gRPC, HTTP, protobuf and JSON, against other implementations."""
