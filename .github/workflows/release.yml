name: Release
on:
  push: {tags: ["v*"]}
permissions: {contents: write}
jobs:
  release:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with: {go-version: 1.26.x, check-latest: true} # use the latest patch release, which go.mod does not specify
      - run: packaging/release "$GITHUB_REF_NAME" dist
      - run: gh release create "$GITHUB_REF_NAME" --notes-file dist/CHANGES.md $(find dist -maxdepth 1 -type f)
        env: {GH_TOKEN: "${{ github.token }}"}
