"""What earlier releases wrote and answered, and upgrades from them."""
