// Builds deploy/Dockerfile without a container engine. Each stage is a directory on top of the base layer.
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { inject } from 'vitest'
import {
  type Instruction,
  parseDockerfile,
  parseDockerignore,
  parseExecForm,
  unsupported,
} from './dockerfile.ts'
import { run, succeed, until, type Variables } from './processes.ts'
import { BASE_PATH, isolatedCommand, type Mount, writeBaseLayer } from './root-filesystem.ts'
import { CHECKOUT } from './tools.ts'

/** A deadline against hangs. */
const BUILD_WAIT_MS = 600_000

export interface Image {
  /** The last stage, then the base layer. */
  readonly layers: readonly [string, string]
  readonly env: Variables
  readonly user: string
  readonly workdir: string
  readonly entrypoint: readonly string[]
  readonly cmd: readonly string[]
  readonly healthcheck: readonly string[]
  readonly volumes: readonly string[]
}

interface Build {
  /** The root directories that COPY can read, by the name of their stage. The build context has the empty name. */
  readonly sources: Map<string, string>
  readonly registry: RegistryAccess
}

interface RegistryAccess {
  readonly env: Variables
  readonly mounts: readonly Mount[]
}

/** The image of this test run. The first caller builds it, and callers in other processes wait for that. */
export async function builtImage(): Promise<Image> {
  const directory = inject('imageDirectory')
  const [result, failure] = [join(directory, 'image.json'), join(directory, 'failure.txt')]
  const isFirst = mkdirSync(join(directory, 'build'), { recursive: true }) !== undefined
  if (isFirst) {
    try {
      writeFileSync(`${result}.part`, JSON.stringify(await buildImage(join(directory, 'build'))))
      renameSync(`${result}.part`, result)
    } catch (error) {
      writeFileSync(failure, String(error))
    }
  }
  await until(
    () => existsSync(result) || existsSync(failure),
    () => `the image in ${directory}`,
    BUILD_WAIT_MS,
  )
  if (existsSync(failure))
    throw new Error(`The build in ${directory} failed. ${readFileSync(failure, 'utf8')}`)
  return JSON.parse(readFileSync(result, 'utf8')) as Image
}

async function buildImage(directory: string): Promise<Image> {
  const context = join(directory, 'context')
  mkdirSync(context)
  const entries = parseDockerignore(readFileSync(join(CHECKOUT, '.dockerignore'), 'utf8'))
  await succeed(run(['cp', '-R', '--preserve=mode', ...entries, context], { cwd: CHECKOUT }))
  const build: Build = { sources: new Map([['', context]]), registry: await registryAccess() }
  let image: Image | undefined
  for (const [index, stage] of parseDockerfile(
    readFileSync(join(CHECKOUT, 'deploy/Dockerfile'), 'utf8'),
  ).entries()) {
    const [layer, base] = [join(directory, `stage-${index}`), join(directory, `node-${stage.nodeMajor}`)]
    if (!existsSync(base)) await writeBaseLayer(base, stage.nodeMajor)
    mkdirSync(layer)
    image = {
      layers: [layer, base],
      env: { PATH: BASE_PATH },
      user: '0:0',
      workdir: '/',
      entrypoint: [],
      cmd: [],
      healthcheck: [],
      volumes: [],
    }
    for (const instruction of stage.instructions) image = await apply(instruction, image, build)
    build.sources.set(stage.name ?? String(index), layer)
  }
  for (const source of build.sources.values())
    if (source !== image!.layers[0]) rmSync(source, { recursive: true })
  return image!
}

async function apply(instruction: Instruction, image: Image, build: Build): Promise<Image> {
  const { name, text } = instruction
  const words = text.split(/\s+/)
  switch (name) {
    case 'COPY':
      await copy(words, build.sources.get(instruction.flags['from'] ?? '') ?? unsupported(text), image)
      return image
    case 'RUN':
      await runStep(text, image, build.registry)
      return image
    case 'WORKDIR':
      mkdirSync(join(image.layers[0], posix.resolve(image.workdir, text)), { recursive: true })
      return { ...image, workdir: posix.resolve(image.workdir, text) }
    case 'ENV': {
      const pairs = words.map((word) => (/^(\w+)=(.*)$/.exec(word) ?? unsupported(text)).slice(1))
      return { ...image, env: { ...image.env, ...Object.fromEntries(pairs) } }
    }
    case 'USER':
      return { ...image, user: text }
    case 'VOLUME':
      return { ...image, volumes: [...image.volumes, ...words] }
    case 'ENTRYPOINT':
      return { ...image, entrypoint: parseExecForm(text) }
    case 'CMD':
      return { ...image, cmd: parseExecForm(text) }
    case 'HEALTHCHECK':
      return { ...image, healthcheck: parseExecForm(text.replace(/^CMD +/, '')) }
    case 'EXPOSE':
    case 'LABEL':
      return image
    default:
      return unsupported(name)
  }
}

/** As in Docker, a directory stands for its contents, and the copies keep their modes and belong to root. */
async function copy(words: readonly string[], sourceRoot: string, image: Image): Promise<void> {
  const destination = words.at(-1)!
  const target = join(image.layers[0], posix.resolve(image.workdir, destination))
  if (words.length > 2 && !destination.endsWith('/')) unsupported(words.join(' '))
  for (const source of words.slice(0, -1).map((path) => join(sourceRoot, path))) {
    const isDirectory = statSync(source).isDirectory()
    mkdirSync(isDirectory || destination.endsWith('/') ? target : dirname(target), { recursive: true })
    await succeed(run(['cp', '-RP', '--preserve=mode', isDirectory ? `${source}/.` : source, target]))
  }
}

async function runStep(script: string, image: Image, registry: RegistryAccess): Promise<void> {
  const [upper, base] = image.layers
  const command = isolatedCommand(
    { layers: [base], upper, readOnly: false, mounts: registry.mounts },
    { ...image, command: ['/bin/sh', '-c', script], env: { HOME: '/', ...registry.env, ...image.env } },
  )
  await succeed(run(command))
}

/** Build steps reach the npm registry as this machine does, and share its cache. */
async function registryAccess(): Promise<RegistryAccess> {
  const npmConfig = async (name: string) => (await succeed(run(['npm', 'config', 'get', name]))).trim()
  const [cache, registry] = await Promise.all([npmConfig('cache'), npmConfig('registry')])
  const passed = Object.entries(process.env).filter(([name]) =>
    /^(https?_proxy|no_proxy|NODE_EXTRA_CA_CERTS)$/i.test(name),
  )
  const files = ['/etc/hosts', '/etc/resolv.conf', process.env['NODE_EXTRA_CA_CERTS'] ?? '']
  return {
    env: {
      ...(Object.fromEntries(passed) as Variables),
      npm_config_registry: registry,
      npm_config_prefer_offline: 'true',
      npm_config_update_notifier: 'false',
    },
    mounts: [
      { source: cache, target: '/.npm' },
      ...files
        .filter((path) => existsSync(path))
        .map((path) => ({ source: path, target: path, readOnly: true })),
    ],
  }
}
