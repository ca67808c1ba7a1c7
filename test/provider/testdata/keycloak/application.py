"""Uses python-keycloak for a service's token and a login. Usage: application.py SERVER SECRET REDIRECT_URI"""

import sys

import jwt
from keycloak import KeycloakOpenID, KeycloakPostError


def main(server: str, secret: str, redirect_uri: str) -> None:
    client = KeycloakOpenID(server_url=server, realm_name="acme", client_id="py", client_secret_key=secret)
    own = client.token(grant_type="client_credentials")["access_token"]
    print("service:", "user" in client.decode_token(own)["realm_access"]["roles"], client.introspect(own)["active"])
    key = f"-----BEGIN PUBLIC KEY-----\n{client.public_key()}\n-----END PUBLIC KEY-----"
    print("verified with public_key:", jwt.decode(own, key, algorithms=["RS256"], audience="py")["preferred_username"])

    print("open:", client.auth_url(redirect_uri, scope="openid"))
    tokens = client.token(grant_type="authorization_code", code=input(), redirect_uri=redirect_uri)
    tokens = client.refresh_token(tokens["refresh_token"])
    print("person:", client.userinfo(tokens["access_token"])["preferred_username"])

    client.logout(tokens["refresh_token"])
    try:
        client.refresh_token(tokens["refresh_token"])
    except KeycloakPostError as error:
        print("after the logout:", error.response_code)


main(*sys.argv[1:])
