package example;

import static org.springframework.security.config.Customizer.withDefaults;

import java.security.Principal;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.oauth2.jwt.*;
import org.springframework.security.web.SecurityFilterChain;
import org.springframework.web.bind.annotation.*;

/** An application that accepts logins and access tokens. */
@SpringBootApplication
@RestController
public class Manual {
    public static void main(String[] args) {
        SpringApplication.run(Manual.class, args);
    }

    // The test inserts the manual's bean here.

    @Bean
    SecurityFilterChain security(HttpSecurity http) throws Exception {
        return http.authorizeHttpRequests(requests -> requests.anyRequest().authenticated())
            .oauth2Login(withDefaults())
            .oauth2ResourceServer(server -> server.jwt(withDefaults()))
            .build();
    }

    @GetMapping("/")
    String greet(Principal caller) {
        return "Hello, " + caller.getName();
    }
}
