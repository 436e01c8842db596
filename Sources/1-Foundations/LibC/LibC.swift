// The modules of clients and workers reach the C library only through this one, so that a port has one place to name another.
@_exported import Glibc
