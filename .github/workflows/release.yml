name: release

# Publishes raftally and raftally-client to npm, raftally to PyPI, and the image to GitHub's registry.
# See docs/internals/releases.md.
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

jobs:
  test:
    uses: ./.github/workflows/all-tests.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Check that the tag names the version
        run: |
          version=$(node -p 'require("./package.json").version')
          if [[ $GITHUB_REF_NAME != "v$version" ]]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but package.json has version $version."
            exit 1
          fi
          if ! grep -qxF "version = \"$version\"" clients/python/pyproject.toml; then
            echo "::error::clients/python/pyproject.toml must have version $version, spelled as in package.json."
            exit 1
          fi
      - run: npm ci --no-fund --no-audit
      # npm accepts a package's provenance only if the package names the repository that publishes it.
      - run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm pack && npm run pack:client
      - run: pipx run build clients/python
      - name: Build the image, and count with it
        run: |
          docker build --tag raftally .
          docker run --detach --env RAFTALLY_DEV=1 --publish 127.0.0.1:4000:4000 raftally
          curl --fail --retry 30 --retry-all-errors --retry-delay 1 http://127.0.0.1:4000/readyz
          curl --fail --request POST http://127.0.0.1:4000/v1/counters/visits/increment
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: raftally-*.tgz
          if-no-files-found: error
      - uses: actions/upload-artifact@v7
        with:
          name: python
          path: clients/python/dist
          if-no-files-found: error

  image:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      # Also adds the tag "latest", except for a prerelease.
      - id: metadata
        uses: docker/metadata-action@v6
        with:
          images: ghcr.io/${{ github.repository }}
          tags: type=semver,pattern={{version}}
      - uses: docker/build-push-action@v7
        with:
          context: .
          platforms: linux/amd64,linux/arm64
          push: true
          tags: ${{ steps.metadata.outputs.tags }}
          labels: ${{ steps.metadata.outputs.labels }}

  # Last, because a version on npm cannot be replaced. This job may publish, so it runs no code of the project.
  npm:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      # For trusted publishing: npm exchanges the job's OIDC token for a short-lived one of its own.
      id-token: write
    strategy:
      # Each package has its own job, so that a failed one can be rerun alone.
      fail-fast: false
      matrix:
        package: [raftally, raftally-client]
    steps:
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - uses: actions/download-artifact@v8
        with:
          name: packages
      - run: npm publish "./$PACKAGE-${GITHUB_REF_NAME#v}.tgz" --tag "$DIST_TAG"
        env:
          PACKAGE: ${{ matrix.package }}
          DIST_TAG: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}

  # Like the job npm, this job may publish, so it runs no code of the project.
  pypi:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: python
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
