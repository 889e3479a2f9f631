# Tandoor Recipes: the labels of docs/install/docker/traefik-nginx/docker-compose.yml
# in github.com/TandoorRecipes/recipes at 2299b79950fa.
services:
  nginx_recipes:
    image: stand-in:8080
    pull_policy: never
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.recipes.rule=Host(`tandoor.example.com`, `recipes.example.com`)
        - traefik.http.routers.recipes.entrypoints=web_secure
        - traefik.http.routers.recipes.tls.certresolver=le_resolver
