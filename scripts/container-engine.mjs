// Finds the container engine on which the deployment tests run.
import { spawnSync } from 'node:child_process'
import { hostname } from 'node:os'

const TIMEOUT_MS = 20_000

export const NO_ENGINE =
  'a container engine: start Docker Engine, or install Podman (on Debian: sudo apt-get install podman netavark aardvark-dns iptables debootstrap)'

/**
 * @param {string} program
 * @param {string[]} args
 */
function output(program, ...args) {
  const { status, stdout } = spawnSync(program, args, { encoding: 'utf8', timeout: TIMEOUT_MS })
  return status === 0 ? stdout.trim() : null
}

const IS_USABLE = {
  // The tests enter the containers' namespaces, so a daemon on another machine or in Docker Desktop's virtual machine does not count.
  docker: () => output('docker', 'info', '--format={{.Name}}') === hostname(),
  podman: () => output('podman', '--version') !== null,
}

/** Returns null if no engine is usable. With DEPLOY_ENGINE set, only that engine is tried. */
export function findEngine() {
  const known = /** @type {const} */ (['docker', 'podman'])
  const chosen = process.env['DEPLOY_ENGINE']
  if (chosen && !known.some((name) => name === chosen))
    throw new Error(`DEPLOY_ENGINE is "${chosen}". Set it to docker or podman, or leave it unset.`)
  return known.find((name) => (!chosen || name === chosen) && IS_USABLE[name]()) ?? null
}
