"""Verifies tokens with the keys at Keycloak's path, without discovery. Usage: verify.py ISSUER TOKEN..."""

import sys

import jwt


def main(issuer: str, *tokens: str) -> None:
    keys = jwt.PyJWKClient(issuer + "/protocol/openid-connect/certs")
    for token in tokens:
        jwt.decode(token, keys.get_signing_key_from_jwt(token), algorithms=["RS256"], issuer=issuer, audience="orders-api")
    print("verified:", len(tokens))


main(*sys.argv[1:])
