// The first step of the npm scripts that cannot work on Windows.
if (process.platform === 'win32') {
  console.error(
    'These tests need Unix signals and shell scripts, so run them in WSL. "npm test" and "npm run check" need neither.',
  )
  process.exit(1)
}
