"""The contract of workflow code: one judge for random programs in Python, TypeScript and Swift. README.md explains the parts."""
