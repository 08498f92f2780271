// npm runs this before it packs the package, for an installation from a git URL, and after `npm ci` in a checkout. A checkout needs
// nothing from it: its npm scripts build dist themselves. VLTAVA_SKIP_BUILD=1 packs the existing dist.
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { npm } from './npm.mjs'
import { showInstallProgress } from './progress.mjs'

/** @param {string} path */
const inNodeModules = (path) => new URL(`../node_modules/${path}`, import.meta.url)
// `npm pack` prints the name of the tarball to stdout, where the README's install command reads it.
/** @type {{ stdio: import('node:child_process').StdioOptions }} */
const TO_STDERR = { stdio: ['ignore', 2, 2] }
// The options of the user's command, as in `npm install -g`, reach a nested npm through the environment.
const IN_CHECKOUT = ['--global=false', '--location=project']

/**
 * msgpackr is a bundled dependency so that users do not get its optional native addon, whose install script makes `pnpm add` fail.
 * The bundled manifest must not list the addon either: npm would pack it, or else `npm ci` would fail in users' projects.
 */
function dropMsgpackrAddon() {
  // npm's cache of the installed manifests. Each `npm install` puts the addon back there, even if it leaves the manifest alone.
  rmSync(inNodeModules('.package-lock.json'), { force: true })
  const file = inNodeModules('msgpackr/package.json')
  const { optionalDependencies, ...manifest } = JSON.parse(readFileSync(file, 'utf8'))
  if (optionalDependencies === undefined) return
  // Replace the file: it may be a hard link into a package store, and other processes may be reading it.
  const draft = inNodeModules('msgpackr/package.json.new')
  writeFileSync(draft, `${JSON.stringify(manifest, null, 2)}\n`)
  renameSync(draft, file)
}

// pnpm prepares a git dependency by running `npm install` in its clone.
const isPnpmGitInstall =
  process.env['PNPM_SCRIPT_SRC_DIR'] !== undefined && process.env['npm_command'] === 'install'
const isPacking =
  isPnpmGitInstall ||
  process.env['npm_package_resolved'] !== undefined ||
  !['ci', 'install'].includes(process.env['npm_command'] ?? '')
if (isPacking) {
  // A fresh clone has no compiler yet.
  if (!existsSync(inNodeModules('typescript-native'))) {
    showInstallProgress('Installing the compiler and the bundlers, to build Vltava from its source ...')
    npm(['ci', '--ignore-scripts', '--include=dev', ...IN_CHECKOUT], TO_STDERR)
  }
  if (process.env['VLTAVA_SKIP_BUILD'] !== '1') {
    showInstallProgress(
      'Building the broker, the client, the CLI and the web console. This can take a minute ...',
    )
    npm(['run', 'build', ...IN_CHECKOUT], TO_STDERR)
  }
  dropMsgpackrAddon()
}
// pnpm deletes the clone's node_modules before it packs, and does not install bundled dependencies either.
if (isPnpmGitInstall)
  cpSync(inNodeModules('msgpackr'), new URL('../dist/node_modules/msgpackr', import.meta.url), {
    recursive: true,
  })
