name: lab
description: Runs a command as root, with cached builds, micromamba and etcd's official releases
inputs:
  command:
    description: The command, with variables before it
    required: true
  name:
    description: A name for the logs of a failed run
    required: true
runs:
  using: composite
  steps:
    - run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt && rustup default 1.100
      shell: bash
    - uses: Swatinem/rust-cache@v2
      with:
        shared-key: ${{ inputs.name == 'ci-lint' && 'lint' || 'tests' }}
        save-if: ${{ inputs.name == 'ci-lint' || inputs.name == 'ci-lab' }}
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - run: tests/lab/official-releases "$RUNNER_TEMP/releases"
      shell: bash
      env:
        GH_TOKEN: ${{ github.token }}
    - run: >
        sudo env "PATH=$PATH" "CARGO_HOME=$HOME/.cargo" "RUSTUP_HOME=$HOME/.rustup" CARGO_INCREMENTAL=0
        "LAB_RELEASES=$RUNNER_TEMP/releases" LABS=5 ${{ inputs.command }}
      shell: bash
    # The steps that save the cache and the logs do not run as root.
    - if: always()
      run: sudo chown -R "$USER" . "$HOME/.cargo"
      shell: bash
    - if: failure()
      uses: actions/upload-artifact@v4
      with:
        name: test-logs-${{ inputs.name }}
        path: target/test-logs
