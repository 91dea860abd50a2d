"""The generators and the expected values of golden files, which are kept permanently so that later versions prove they read them."""
