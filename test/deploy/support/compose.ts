// Renders the Compose files with docker-compose, and runs their services as containers of a test network.
import { cpSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { type Container, type ContainerOptions, createVolume, startContainer } from './container.ts'
import { unsupported } from './dockerfile.ts'
import type { Image } from './image.ts'
import type { Host, Network } from './network.ts'
import { run, succeed, type Variables } from './processes.ts'
import type { Mount } from './root-filesystem.ts'
import { CHECKOUT, tool } from './tools.ts'

export interface Service {
  readonly image?: string
  readonly build?: { readonly context: string; readonly dockerfile: string }
  readonly entrypoint: readonly string[] | null
  readonly command: readonly string[] | null
  readonly environment?: Variables
  readonly depends_on?: Readonly<Record<string, unknown>>
  readonly healthcheck?: { readonly test?: readonly string[] }
  readonly ports?: readonly {
    readonly host_ip?: string
    readonly target: number
    readonly published: string
  }[]
  readonly secrets?: readonly { readonly source: string; readonly target: string }[]
  readonly ulimits?: { readonly nofile: number }
  readonly volumes?: readonly {
    readonly type: 'bind' | 'volume'
    readonly source: string
    readonly target: string
    readonly read_only?: boolean
  }[]
}

export interface ComposeModel {
  readonly services: Readonly<Record<string, Service>>
  readonly secrets?: Readonly<Record<string, { readonly file: string }>>
}

/** The keys that the harness applies, and those that it may ignore. Any other could change what a service does. */
const KNOWN_KEYS: readonly string[] = [
  ...[
    'command',
    'depends_on',
    'entrypoint',
    'environment',
    'healthcheck',
    'ports',
    'secrets',
    'ulimits',
    'volumes',
  ],
  ...[
    'build',
    'cap_drop',
    'image',
    'logging',
    'mem_limit',
    'network_mode',
    'networks',
    'profiles',
    'read_only',
  ],
  ...['restart', 'security_opt', 'stop_grace_period'],
]

/** Copies what Compose reads, without a developer's own secrets and `.env`. Returns the copy of deploy/compose. */
export function copyComposeFiles(root: string): string {
  const filter = (path: string): boolean => !['secrets', '.env'].includes(basename(path))
  for (const path of ['deploy/compose', 'docs/monitoring'])
    cpSync(join(CHECKOUT, path), join(root, path), { recursive: true, filter })
  return join(root, 'deploy/compose')
}

/** Throws if docker-compose warns. */
export async function renderCompose(directory: string, options: readonly string[]): Promise<ComposeModel> {
  const outcome = run([tool('docker-compose'), ...options, 'config', '--format=json'], { cwd: directory })
  const json = await succeed(outcome)
  const { stderr } = await outcome
  if (stderr !== '') throw new Error(stderr)
  return JSON.parse(json) as ComposeModel
}

/** Hosts and volumes outlive the containers, as they do between `docker compose stop` and `up`. */
export class ComposeProject {
  readonly #network: Network
  readonly #image: Image
  readonly #directory: string
  readonly #hosts = new Map<string, Host>()
  readonly #volumes = new Map<string, Mount>()
  readonly #containers = new Map<string, Container>()
  #model: ComposeModel = { services: {} }

  constructor(network: Network, image: Image, directory: string) {
    this.#network = network
    this.#image = image
    this.#directory = directory
  }

  /** Like `docker compose up --wait` after a change: reads the files, and replaces all containers at once. */
  async up(): Promise<void> {
    await Promise.all([...this.#containers.keys()].map((name) => this.stop(name)))
    this.#model = await renderCompose(this.#directory, ['--profile=*'])
    const { services } = await renderCompose(this.#directory, [])
    const jobs = new Set(Object.values(services).flatMap((service) => Object.keys(service.depends_on ?? {})))
    for (const job of jobs) await succeed((await this.#create(job)).exited)
    await Promise.all(Object.keys(services).flatMap((name) => (jobs.has(name) ? [] : this.start(name))))
  }

  /** Starts a service, and waits for its health check. `overrides` supplies what the image of another maker would. */
  async start(name: string, overrides: Partial<ContainerOptions> = {}): Promise<Container> {
    const container = await this.#create(name, overrides)
    this.#containers.set(name, container)
    const [form, ...probe] = this.#model.services[name]!.healthcheck?.test ?? []
    if (form !== undefined) await container.waitUntilHealthy(form === 'CMD' ? probe : unsupported(form))
    return container
  }

  /** Throws unless the exit code is 0. As in Docker, the name of a stopped container does not resolve. */
  async stop(name: string): Promise<void> {
    await succeed(this.#containers.get(name)!.stop())
    this.#containers.delete(name)
    this.#network.setName(name, [])
  }

  /** Executes the `docker compose` commands of a block of the deployment page. Returns their output. */
  async execute(block: string): Promise<string> {
    let output = ''
    for (const line of block.split('\n').filter((text) => text !== 'cd deploy/compose')) {
      const [, service] = /^docker compose up --wait (\w+)$/.exec(line) ?? []
      if (line === 'docker compose up --wait') await this.up()
      else if (service !== undefined) await this.start(service)
      else {
        const [, name, args, file] =
          /^docker compose run --rm (?:-T )?(\S+) ((?:[\w .,/-]|'[\w.*]+')+)(?: > (\S+))?$/.exec(line) ??
          unsupported(line)
        const text = await succeed(
          (await this.#create(name!, { args: args!.replaceAll("'", '').split(' ') })).exited,
        )
        if (file === undefined) output += text
        else writeFileSync(join(this.#directory, file), text)
      }
    }
    return output
  }

  async #create(name: string, overrides: Partial<ContainerOptions> = {}): Promise<Container> {
    const service = this.#model.services[name]!
    for (const key of Object.keys(service)) if (!KNOWN_KEYS.includes(key)) unsupported(`${name}.${key}`)
    const host = this.#hosts.get(name) ?? (await this.#addHost(name, service))
    this.#network.setName(name, [host])
    return startContainer({
      image: this.#image,
      network: this.#network,
      host,
      entrypoint: service.entrypoint ?? undefined,
      args: service.command ?? undefined,
      env: service.environment ?? {},
      openFilesMax: service.ulimits?.nofile,
      ...overrides,
      mounts: [...this.#mountsOf(service), ...(overrides.mounts ?? [])],
    })
  }

  async #addHost(name: string, { ports = [] }: Service): Promise<Host> {
    // Docker names the host after the container's id, so nothing may depend on that name.
    const host = await this.#network.addHost('3f2a9c41d7e0', [name])
    this.#hosts.set(name, host)
    if (ports.length > 0)
      await this.#network.publish(
        ports.map(({ target, published }) => ({ host, target, published: Number(published) })),
      )
    return host
  }

  #mountsOf({ volumes = [], secrets = [] }: Service): Mount[] {
    return [
      ...volumes.map(({ type, source, target, read_only: readOnly = false }) => {
        if (type === 'bind') return { source, target, readOnly }
        const volume = this.#volumes.get(source) ?? createVolume(this.#network, this.#image, target)
        this.#volumes.set(source, volume)
        return { ...volume, target, readOnly }
      }),
      ...secrets.map(({ source, target }) => ({
        source: this.#model.secrets![source]!.file,
        target,
        readOnly: true,
      })),
    ]
  }
}
