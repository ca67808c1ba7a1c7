"""validate.py ISSUER RESOURCE: validate each line of input with Authlib."""

import json
import sys
from urllib.request import urlopen

from authlib.oauth2.rfc6750 import InvalidTokenError
from authlib.oauth2.rfc9068 import JWTBearerTokenValidator
from joserfc.jwk import KeySet

issuer, resource = sys.argv[1:]


class Validator(JWTBearerTokenValidator):
    def get_jwks(self) -> KeySet:
        with urlopen(issuer + "/jwks.json") as response:
            return KeySet.import_key_set(json.load(response))


validator = Validator(issuer, resource)
for line in sys.stdin:
    try:
        token = validator.authenticate_token(line.strip())
        validator.validate_token(token, ["mcp:tools"], None)
        print("result:", token["sub"])
    except InvalidTokenError:
        print("result: refused")
