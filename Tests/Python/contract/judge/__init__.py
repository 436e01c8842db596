"""The judge. It follows the contract, and imports nothing of the product."""
