"""What tests of many topics use: nodes, clients, proxies and servers. No tests."""
