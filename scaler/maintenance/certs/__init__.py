"""``scaler certs renew``: renew certificates. app/certs lists them."""
