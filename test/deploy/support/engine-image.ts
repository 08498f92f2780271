// Chooses the container engine, and builds deploy/Dockerfile with it once for each test run.
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { inject } from 'vitest'
import { until } from '../../../benchmarks/until.ts'
import { findEngine } from '../../../scripts/container-engine.mjs'
import { cachedImage } from './base-images.ts'
import { startPodman } from './podman.ts'
import { PROCESS_WAIT, run, succeed } from './processes.ts'
import { CHECKOUT } from './tools.ts'

/** A deadline against hangs. */
const BUILD_WAIT_MS = 600_000
const DOCKERFILE = 'deploy/Dockerfile'

export interface BuiltImage {
  readonly engine: 'docker' | 'podman'
  readonly name: string
  /** The directories in which Podman finds the image and its base. */
  readonly imageStores: readonly string[]
}

/** The image of this test run. The first caller builds it, and callers in other processes wait for that. */
export async function buildOnce(): Promise<BuiltImage> {
  const directory = inject('imageDirectory')
  const [result, failure] = [join(directory, 'engine-image.json'), join(directory, 'engine-failure.txt')]
  const isFirst = mkdirSync(join(directory, 'engine'), { recursive: true }) !== undefined
  if (isFirst) {
    try {
      const name = `localhost/vltava-test:${basename(directory).replaceAll(/\W/g, '_')}`
      const build =
        findEngine() === 'docker' ? buildWithDocker(name) : buildWithPodman(name, join(directory, 'engine'))
      writeFileSync(`${result}.part`, JSON.stringify(await build))
      renameSync(`${result}.part`, result)
    } catch (error) {
      writeFileSync(failure, String(error))
    }
  }
  await until(
    () => `the image in ${directory}`,
    () => existsSync(result) || existsSync(failure),
    { ...PROCESS_WAIT, timeoutMs: BUILD_WAIT_MS },
  )
  if (existsSync(failure))
    throw new Error(`The build in ${directory} failed. ${readFileSync(failure, 'utf8')}`)
  return JSON.parse(readFileSync(result, 'utf8')) as BuiltImage
}

/** Docker gets no stand-in for the base image, because that would take the real image's name in a developer's own Docker. */
async function buildWithDocker(name: string): Promise<BuiltImage> {
  process.stderr.write(`Building with ${await succeed(run(['docker', '--version']))}`)
  await succeed(run(['docker', 'build', '-f', DOCKERFILE, '-t', name, '.'], { cwd: CHECKOUT }))
  return { engine: 'docker', name, imageStores: [] }
}

async function buildWithPodman(name: string, directory: string): Promise<BuiltImage> {
  process.stderr.write(`Building with ${await succeed(run(['podman', '--version']))}`)
  const [, baseName] = /^FROM (\S+)/m.exec(readFileSync(join(CHECKOUT, DOCKERFILE), 'utf8'))!
  const base = await cachedImage(baseName!.replace('docker.io/library/', ''))
  const podman = await startPodman({ directory, imageStores: [base], isOnline: true })
  try {
    const options = ['--format=docker', '--pull-never', '--network=host', ...(await npmMounts(directory))]
    await succeed(
      podman.run(['podman', 'build', ...options, '-f', DOCKERFILE, '-t', name, '.'], { cwd: CHECKOUT }),
    )
  } finally {
    await podman.close()
  }
  return { engine: 'podman', name, imageStores: [base, directory] }
}

/** Build steps reach the npm registry as this machine does, and share its cache. */
async function npmMounts(directory: string): Promise<string[]> {
  const npmConfig = async (name: string) => (await succeed(run(['npm', 'config', 'get', name]))).trim()
  const [cache, registry] = await Promise.all([npmConfig('cache'), npmConfig('registry')])
  const caFile = process.env['NODE_EXTRA_CA_CERTS']
  const settings = [`registry=${registry}`, 'cache=/mnt/npm', 'prefer-offline=true', 'update-notifier=false']
  const npmrc = join(directory, 'npmrc')
  writeFileSync(npmrc, [...settings, ...(caFile ? ['cafile=/mnt/ca.pem'] : [])].join('\n'))
  mkdirSync(cache, { recursive: true })
  return [
    `${cache}:/mnt/npm`,
    `${npmrc}:/usr/local/etc/npmrc:ro`,
    ...(caFile ? [`${caFile}:/mnt/ca.pem:ro`] : []),
  ].map((mount) => `--volume=${mount}`)
}
