"""What the adapters for agent frameworks are made of. docs/functions/agents.md is their manual."""
