package example;

import static org.springframework.security.config.Customizer.withDefaults;

import com.nimbusds.jose.jwk.JWK;
import java.util.List;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.core.annotation.Order;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.core.Authentication;
import org.springframework.security.core.authority.AuthorityUtils;
import org.springframework.security.oauth2.client.OAuth2AuthorizedClient;
import org.springframework.security.oauth2.client.annotation.RegisteredOAuth2AuthorizedClient;
import org.springframework.security.oauth2.client.endpoint.*;
import org.springframework.security.oauth2.client.oidc.web.logout.OidcClientInitiatedLogoutSuccessHandler;
import org.springframework.security.oauth2.client.registration.ClientRegistrationRepository;
import org.springframework.security.oauth2.core.OAuth2AccessToken;
import org.springframework.security.oauth2.jwt.Jwt;
import org.springframework.security.oauth2.server.resource.authentication.JwtAuthenticationToken;
import org.springframework.security.web.SecurityFilterChain;
import org.springframework.web.bind.annotation.*;

/** Applications that were written for Keycloak. They share a process, and each has its own paths. */
@SpringBootApplication
@RestController
public class Company {
    @Autowired
    ClientRegistrationRepository registrations;

    public static void main(String[] args) {
        SpringApplication.run(Company.class, args);
    }

    static HttpSecurity protect(HttpSecurity http, String... paths) throws Exception {
        return http.securityMatcher(paths).authorizeHttpRequests(requests -> requests.anyRequest().authenticated());
    }

    @Bean
    @Order(1)
    SecurityFilterChain byScope(HttpSecurity http) throws Exception {
        return protect(http, "/scopes", "/exchange").oauth2ResourceServer(server -> server.jwt(withDefaults())).build();
    }

    @Bean
    @Order(2)
    SecurityFilterChain byRole(HttpSecurity http) throws Exception {
        return protect(http, "/roles").oauth2ResourceServer(server -> server.jwt(jwt -> jwt.jwtAuthenticationConverter(Company::withRoles))).build();
    }

    static JwtAuthenticationToken withRoles(Jwt token) {
        var access = token.getClaimAsMap("realm_access");
        List<?> roles = access == null ? List.of() : (List<?>) access.get("roles");
        return new JwtAuthenticationToken(token, AuthorityUtils.createAuthorityList(roles.stream().map(role -> "ROLE_" + role).toList()));
    }

    @Bean
    @Order(3)
    SecurityFilterChain byIntrospection(HttpSecurity http) throws Exception {
        return protect(http, "/introspected").oauth2ResourceServer(server -> server.opaqueToken(withDefaults())).build();
    }

    @Bean
    @Order(4)
    SecurityFilterChain byLogin(HttpSecurity http) throws Exception {
        var handler = new OidcClientInitiatedLogoutSuccessHandler(registrations);
        handler.setPostLogoutRedirectUri("{baseUrl}/goodbye");
        return protect(http, "/session", "/oauth2/**", "/login/**", "/logout")
            .oauth2Login(withDefaults())
            .logout(logout -> logout.logoutSuccessHandler(handler))
            .build();
    }

    @GetMapping({"/scopes", "/roles", "/introspected"})
    String describe(Authentication caller) {
        return caller.getName() + " " + caller.getAuthorities();
    }

    @GetMapping("/session")
    String session(@RegisteredOAuth2AuthorizedClient("web") OAuth2AuthorizedClient client) {
        return client.getPrincipalName() + " " + client.getRefreshToken().getTokenValue();
    }

    @GetMapping("/goodbye")
    String goodbye() {
        return "Goodbye";
    }

    @GetMapping("/services/{name}")
    String serviceToken(@PathVariable("name") String name) throws Exception {
        JWK key = JWK.parse(System.getenv("CLIENT_KEY"));
        var endpoint = new RestClientClientCredentialsTokenResponseClient();
        endpoint.addParametersConverter(new NimbusJwtClientAuthenticationParametersConverter<>(registration -> key));
        var request = new OAuth2ClientCredentialsGrantRequest(registrations.findByRegistrationId(name));
        return endpoint.getTokenResponse(request).getAccessToken().getTokenValue();
    }

    @GetMapping("/exchange")
    String exchange(JwtAuthenticationToken caller) {
        // For a Jwt, Spring would send the token type jwt, which Keycloak rejects.
        var subject = new OAuth2AccessToken(OAuth2AccessToken.TokenType.BEARER, caller.getToken().getTokenValue(), null, null);
        var request = new TokenExchangeGrantRequest(registrations.findByRegistrationId("middle"), subject, null);
        return new RestClientTokenExchangeTokenResponseClient().getTokenResponse(request).getAccessToken().getTokenValue();
    }
}
