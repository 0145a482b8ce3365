name: Tools of the interop suite
description: Installs what .ci/run and .ci/nightly need, apart from the Debian packages that they install themselves.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: '^26.13.1'
        cache: npm
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: actions/setup-go@v6
      with:
        go-version: '1.27'
        cache-dependency-path: test/interop/**/go.sum
    - uses: actions/setup-python@v6
      with:
        python-version: '3.15'
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
