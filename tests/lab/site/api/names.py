"""The names of the site's servers."""

# Only /etc/hosts has these.
ISSUER_NAME, REGISTRY_NAME = "sso.site.test", "registry.site.test"
# Only the site's name server knows these.
POLICY_NAME, MIRROR_NAME, APPS_DOMAIN = "policy.corp.test", "mirror.corp.test", "apps.corp.test"
TLS_PORT, PLAIN_PORT = 9443, 9080
ISSUER = f"https://{ISSUER_NAME}:{TLS_PORT}"
AUDIENCE = "site"
MIRRORS = {"images.site.test": [f"http://{name}:{PLAIN_PORT}" for name in (REGISTRY_NAME, MIRROR_NAME)]}

NAMESPACE = "site-system"
SERVICES = ("validator", "mutator", "greetings")
GROUP = "site.test"
