name: Release
on:
  push: {tags: ["v*"]}
permissions: {contents: read}
env:
  IMAGE: ghcr.io/cpctl/cpctl # the image that the manifests in packaging/ name
jobs:
  release:
    runs-on: ubuntu-24.04
    permissions: {contents: write, packages: write, id-token: write, attestations: write}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: 1.27.x, check-latest: true}
      - run: go tool -modfile=tools/go.mod govulncheck ./... # includes the standard library of this Go
      - run: packaging/release "$GITHUB_REF_NAME" dist
      - name: attest the binaries and packages
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with: {subject-checksums: dist/SHA256SUMS}
      - name: publish the image
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          version=${GITHUB_REF_NAME#v}
          tags=(--tag "$IMAGE:$version")
          [[ $version == *-* ]] || tags+=(--tag "$IMAGE:latest") # a prerelease does not become latest
          docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx create --use
          docker buildx build --platform linux/amd64,linux/arm64 --push "${tags[@]}" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --metadata-file "$RUNNER_TEMP/image.json" dist/image
          digest=$(jq -er '."containerimage.digest"' "$RUNNER_TEMP/image.json")
          echo "DIGEST=$digest" >>"$GITHUB_ENV"
      - name: attest the image
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ env.DIGEST }}
          push-to-registry: true
          create-storage-record: false
      - name: publish the image with rclone
        run: |
          base=$(grep -o 'docker.io/rclone/rclone:.*' packaging/kubernetes/backup/cronjob.yaml)
          docker buildx build --platform linux/amd64,linux/arm64 --push --tag "$IMAGE:${GITHUB_REF_NAME#v}-rclone" --build-arg "BASE=$base" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --metadata-file "$RUNNER_TEMP/rclone.json" dist/image
          digest=$(jq -er '."containerimage.digest"' "$RUNNER_TEMP/rclone.json")
          echo "RCLONE_DIGEST=$digest" >>"$GITHUB_ENV"
      - name: attest the image with rclone
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ env.RCLONE_DIGEST }}
          push-to-registry: true
          create-storage-record: false
      - name: publish the release
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          prerelease=false
          [[ $GITHUB_REF_NAME != *-* ]] || prerelease=true # otherwise it would become the latest release
          find dist -maxdepth 1 -type f -exec gh release create "$GITHUB_REF_NAME" --prerelease="$prerelease" --notes-file dist/CHANGES.md {} +
