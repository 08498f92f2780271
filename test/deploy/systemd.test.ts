import { chmodSync, chownSync, cpSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { restartUnderLoad, startLoad } from './support/clients.ts'
import { type Engine, startEngine } from './support/engine.ts'
import type { Container, ContainerOptions, Mount } from './support/engine-container.ts'
import type { Host, Network } from './support/network.ts'
import { pageBlock, runPageBlock } from './support/page.ts'
import { run, succeed } from './support/processes.ts'
import { CHECKOUT, describeWith, tool } from './support/tools.ts'

const UNIT = join(CHECKOUT, 'deploy/systemd/vltava.service')
const TEMPLATE = join(CHECKOUT, 'deploy/systemd/vltava@.service')
const NAMES = [1, 2, 3].map((id) => `vltava-${id}.example.com`)

/** The image has neither strace nor systemd-analyze, so the containers borrow this machine's programs and libraries. */
const SYSTEM_MOUNTS: readonly Mount[] = ['/usr/bin', '/usr/sbin', '/usr/lib', '/usr/lib64']
  .filter((path) => existsSync(path))
  .map((path) => ({ source: path, target: path, readOnly: true }))

/** A machine has none of the image's variables, which would take precedence over the config file. */
const withEnvironment = (variables: readonly string[], command: readonly string[]): string[] => [
  ...['env', '-i', 'PATH=/usr/local/bin:/usr/bin:/bin'],
  ...variables,
  ...command,
]

/** The values of all lines that set a directive of the unit. */
function directives(name: string, unit = UNIT): string[] {
  return [...readFileSync(unit, 'utf8').matchAll(new RegExp(`^${name}=(.*)$`, 'gm'))].map(
    ([, value]) => value!,
  )
}

const directive = (name: string): string => directives(name).at(-1)!
const words = (name: string): string[] => directives(name).flatMap((value) => value.split(' '))

/** Resolves the groups of system calls, such as @system-service, as the installed systemd defines them. */
async function allowedSystemCalls(): Promise<Set<string>> {
  const listing = await succeed(run([tool('systemd-analyze'), 'syscall-filter']))
  const groups = new Map(
    listing
      .split(/\n(?=@)/)
      .map((section) => [section.split('\n')[0]!, section.match(/(?<=^ +)[@\w-]+$/gm) ?? []]),
  )
  const expand = (name: string): string[] =>
    name.startsWith('@') ? groups.get(name)!.flatMap(expand) : [name]
  const allowed = new Set<string>()
  for (const filter of directives('SystemCallFilter'))
    for (const call of filter.replace('~', '').split(' ').flatMap(expand))
      if (filter.startsWith('~')) allowed.delete(call)
      else allowed.add(call)
  return allowed
}

/** A machine after the page's installation. The image stands in for Node and the installed package. */
async function installMachine(engine: Engine, files: string, name: string): Promise<ContainerOptions> {
  const host = await engine.addHost(name.split('.')[0]!, [name])
  const [etc, state] = [engine.network.makeDirectory(), engine.network.makeDirectory()]
  // The engine's seccomp filter would change which system calls the node makes.
  const machine = { host, flags: ['--security-opt=seccomp=unconfined'] }
  const copy = { entrypoint: ['cp', '-a', '/etc/.', '/mnt'], mounts: [{ source: etc, target: '/mnt' }] }
  await succeed(engine.run({ ...machine, ...copy, user: '0:0' }).exited)
  mkdirSync(join(etc, 'systemd/system'), { recursive: true })
  const installation = engine.run({
    ...machine,
    user: '0:0',
    entrypoint: [
      'sh',
      '-ec',
      `cd /mnt\n${pageBlock('systemd: install the files')}\nid -u ${directive('User')}\nid -g ${directive('Group')}`,
    ],
    mounts: [
      { source: etc, target: '/etc' },
      { source: files, target: '/mnt' },
    ],
  })
  const [uid, gid] = (await succeed(installation.exited)).trim().split('\n').map(Number)
  chownSync(state, uid!, gid!)
  return {
    ...machine,
    user: `${uid}:${gid}`,
    entrypoint: withEnvironment(words('Environment'), words('ExecStart')),
    openFilesMax: Number(directive('LimitNOFILE')),
    mounts: [
      ...SYSTEM_MOUNTS,
      { source: etc, target: '/etc', readOnly: true },
      { source: state, target: `/var/lib/${words('StateDirectory')[0]}` },
    ],
  }
}

it('the template unit -> differs from the unit only in what names the broker', () => {
  const linesOf = (unit: string) => readFileSync(unit, 'utf8').match(/^[^#\n].*/gm)!
  const isCommon = (line: string) => !/^(Description|ExecStart|SyslogIdentifier|StateDirectory)=/.test(line)
  expect(linesOf(TEMPLATE).filter(isCommon)).toEqual(linesOf(UNIT).filter(isCommon))
})

describeWith(['systemd-analyze'], 'systemd-analyze security', () => {
  it('the unit -> an exposure of at most 1.5 out of 10', async () => {
    const report = await succeed(
      run([tool('systemd-analyze'), 'security', '--offline=true', '--threshold=15', UNIT]),
    )
    expect(report).toContain('Overall exposure level for vltava.service')
  })
})

// The tests follow the deployment page, so each builds on the one before.
describeWith(['engine', 'openssl', 'strace', 'systemd-analyze'], 'three machines with the unit', () => {
  let engine: Engine
  let network: Network
  let workstation: Host
  let directory: string
  let traceDirectory: string
  let machines: ContainerOptions[]
  let nodes: Container[]

  beforeAll(async () => {
    engine = await startEngine()
    network = engine.network
    workstation = await network.addHost('workstation')
    directory = network.makeDirectory()
    traceDirectory = network.makeDirectory()
    chmodSync(traceDirectory, 0o777)
    cpSync(join(CHECKOUT, 'deploy/systemd'), directory, {
      recursive: true,
      filter: (path) => basename(path) !== 'secrets',
    })
    await runPageBlock('systemd: create the secrets', network, workstation, directory)
    machines = await Promise.all(
      NAMES.map((name, index) => installMachine(engine, join(directory, `secrets/node-${index + 1}`), name)),
    )
  })
  afterAll(() => engine?.close())

  it('systemd-analyze verify on the installed unit -> no complaint', async () => {
    const machine = machines[0]!
    const verification = engine.run({
      ...machine,
      user: '0:0',
      entrypoint: ['systemd-analyze', 'verify', '/etc/systemd/system/vltava.service'],
      mounts: [...machine.mounts!, { source: null, target: '/tmp' }, { source: null, target: '/run' }],
    })
    expect(await verification.exited).toEqual({ code: 0, stdout: '', stderr: '' })
  })

  it('an invalid config -> the exit code after which the unit does not restart', async () => {
    const entrypoint = withEnvironment(['VLTAVA_LOGIN=maybe'], words('ExecStart'))
    const { code } = await engine.run({ ...machines[0]!, entrypoint }).exited
    expect(words('RestartPreventExitStatus')).toEqual([String(code)])
  })

  it('a cold start -> a healthy cluster that admits the admin, and nobody without credentials', async () => {
    const [first, ...others] = machines as [ContainerOptions, ...ContainerOptions[]]
    // With -D the node stays PID 1, and so receives the stop signal.
    const traced = {
      ...first,
      entrypoint: withEnvironment(words('Environment'), [
        'strace',
        '-D',
        '-f',
        '-o',
        '/mnt/trace',
        ...words('ExecStart'),
      ]),
      mounts: [...first.mounts!, { source: traceDirectory, target: '/mnt' }],
    }
    nodes = [traced, ...others].map((machine) => engine.run(machine))
    expect(await runPageBlock('systemd: connect', network, workstation, directory)).toContain('3 of 3 up')
    const anonymous = await nodes[1]!.exec([
      'vltava',
      'topic',
      'list',
      '-b',
      `wss://${NAMES[1]}:7101`,
      '--ca',
      '/etc/vltava/ca.pem',
    ])
    expect(anonymous).toMatchObject({ code: 1, stderr: expect.stringContaining('needs a login') })
  })

  it('a rolling restart under load -> no failed send and no lost record', async () => {
    const password = readFileSync(join(directory, 'secrets/admin.password'), 'utf8').trim()
    const login = { caFile: join(directory, 'secrets/ca.pem'), user: 'admin', password }
    const native = NAMES.map((name) => `wss://${name}:7101`)
    const kafka = NAMES.map((name) => `${name}:9092`)
    const loads = [
      startLoad(workstation, { ...login, protocol: 'native', bootstrap: native, topic: 'native' }),
      startLoad(workstation, { ...login, protocol: 'kafka', bootstrap: kafka, topic: 'kafka' }),
    ]
    const waitForIsr = pageBlock('systemd: restart').replace('systemctl restart vltava\n', '')
    // The traced node is last, so that its trace includes the restarts of the others.
    const addresses = await restartUnderLoad(loads, [2, 1, 0], async (index) => {
      await succeed(nodes[index]!.stop())
      await succeed(engine.run(machines[index]!).exec(withEnvironment([], ['sh', '-ec', waitForIsr])))
    })
    expect(addresses).toEqual([native, kafka])
  })

  it('an instance of the template unit -> a fourth broker that serves clients', async () => {
    const machine = machines[0]!
    const etc = machine.mounts!.find(({ target }) => target === '/etc')!
    const commands = pageBlock('systemd: add a broker').replace('systemctl enable --now vltava@4', '')
    const verify = 'systemd-analyze verify vltava@4.service'
    const installation = engine.run({
      ...machine,
      user: '0:0',
      entrypoint: ['sh', '-ec', `cd /mnt\n${commands}\ncd /\n${verify}`],
      mounts: [
        ...SYSTEM_MOUNTS,
        { ...etc, readOnly: false },
        { source: directory, target: '/mnt' },
        ...['/tmp', '/run'].map((target) => ({ source: null, target })),
      ],
    })
    expect(await installation.exited).toEqual({ code: 0, stdout: '', stderr: '' })

    const ofInstance = (name: string) => directives(name, TEMPLATE)[0]!.replaceAll('%i', '4').split(' ')
    const [state, [uid, gid]] = [network.makeDirectory(), machine.user!.split(':').map(Number)]
    chownSync(state, uid!, gid!)
    engine.run({
      ...machine,
      entrypoint: withEnvironment(words('Environment'), ofInstance('ExecStart')),
      mounts: [
        ...SYSTEM_MOUNTS,
        etc,
        { source: state, target: `/var/lib/${ofInstance('StateDirectory')[0]}` },
      ],
    })
    const login = [
      '--ca',
      '/mnt/secrets/ca.pem',
      '--user',
      'admin',
      '--password-file',
      '/mnt/secrets/admin.password',
    ]
    const health = engine.run({
      host: machines[1]!.host!,
      user: '0:0',
      entrypoint: ['vltava', 'cluster', 'health', '--wait', '1m', '-b', `wss://${NAMES[0]}:7102`, ...login],
      mounts: [{ source: directory, target: '/mnt' }],
    })
    expect(await succeed(health.exited)).toContain('4 of 4 up')
  })

  it("the system calls and sockets of a node's whole life: allowed by the unit's filters", async () => {
    const trace = readFileSync(join(traceDirectory, 'trace'), 'utf8')
    const found = (pattern: RegExp): string[] => [...new Set(trace.match(pattern))]
    const allowed = await allowedSystemCalls()
    const calls = found(/(?<=^\d+ +)\w+(?=\()/gm)
    const families = found(/(?<= socket\()\w+/g)
    expect(calls).toContain('fdatasync')
    expect(families).toContain('AF_INET')
    expect(calls.filter((call) => !allowed.has(call))).toEqual([])
    expect(words('RestrictAddressFamilies')).toEqual(expect.arrayContaining(families))
  })
})
