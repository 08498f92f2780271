// vltava cluster up, status and down: only ever about the processes of their own directory.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { enableAuth } from '../../src/cli/local/cluster-directory.ts'
import { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../src/cli/local/ports.ts'
import { createClient } from '../../src/client/node.ts'
import { type CommandResult, makeDirectory, removeDirectory, runCommand, startCommand } from './command.ts'

const scratch = makeDirectory('local-cluster')
const place = (name: string): string => join(scratch, name)
const command = (name: string, dataDir: string, ...args: string[]): Promise<CommandResult> =>
  runCommand(['cluster', name, '--data-dir', place(dataDir), ...args])
const up = (dataDir: string, port?: number): Promise<CommandResult> =>
  command('up', dataDir, '--detach', ...(port === undefined ? [] : ['--base-port', String(port)]))
const lines = async (port: number): Promise<string> =>
  (await runCommand(['consume', 'orders', '--exit-at-end', '-b', `127.0.0.1:${port}`])).stdout.toString()

const kafkaPortOf = (dataDir: string) => LocalCluster.load(place(dataDir)).node(1).kafkaPort

afterAll(async () => {
  for (const name of ['original', 'copy', 'renamed', 'remembers', 'refused', 'site', 'app/.vltava']) {
    if (LocalCluster.exists(place(name))) await LocalCluster.load(place(name)).stop(10_000)
  }
  removeDirectory(scratch)
})

describe('cluster up', () => {
  it('a copy of a running cluster -> leaves the original alone, and lives beside it on ports of its own', async () => {
    const [port, other] = (await freePorts(2)) as [number, number]
    expect(
      await command('up', 'original', '-d', '--brokers', '1', '--base-port', String(port)),
    ).toMatchObject({
      code: 0,
    })
    await runCommand(['topic', 'create', 'orders', '-b', `127.0.0.1:${port}`])
    await runCommand(['produce', 'orders', '-b', `127.0.0.1:${port}`], { input: 'kept\n' })
    cpSync(place('original'), place('copy'), { recursive: true })
    const inUse = {
      code: 1,
      stderr: expect.stringMatching(`Port ${port} is in use: Vltava node 1 of .*--base-port`),
    }
    expect(await up('copy')).toMatchObject(inUse)
    expect(await command('down', 'copy')).toMatchObject({ code: 0, stderr: 'No broker was running.\n' })

    expect(await up('copy', other)).toMatchObject({ code: 0 })
    const kafkaPort = kafkaPortOf('original')
    expect([kafkaPort, null]).not.toContain(kafkaPortOf('copy'))
    await runCommand(['produce', 'orders', '-b', `127.0.0.1:${other}`], { input: 'copied\n' })
    expect([await lines(other), await lines(port)]).toEqual(['kept\ncopied\n', 'kept\n'])
    expect(await command('down', 'copy')).toMatchObject({ stderr: '1 broker stopped.\n' })
    expect(await command('down', 'original')).toMatchObject({ stderr: '1 broker stopped.\n' })

    renameSync(place('original'), place('renamed'))
    expect(await up('renamed')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(
        `Kafka's clients connect to 127.0.0.1:${kafkaPort}\nThe console is at http://127.0.0.1:`,
      ),
    })
    expect(await lines(port)).toBe('kept\n')
    const logs = await command('logs', 'copy', '1', '-n', '2', '--json')
    const logged = readFileSync(place('copy/node-1.log'), 'utf8').split('\n')
    expect(logs.stdout.toString().split('\n')).toEqual(logged.slice(-3))
  })

  it('--kafka-port and --tls -> refuses ports that cannot work, and commands in its directory find it', async () => {
    const cwd = place('app')
    mkdirSync(cwd)
    const [port, kafka, other] = (await freePorts(3)) as [number, number, number]
    const vltava = (line: string, env = {}): Promise<CommandResult> =>
      runCommand(line.split(' '), { cwd, env })
    const start = `cluster up -d --tls --brokers 1 --base-port ${port} --kafka-port`
    expect((await vltava(`${start} ${port}`)).stderr).toContain('already the WebSocket port')
    expect(readdirSync(cwd)).toEqual([])
    expect((await vltava(`${start} ${kafka}`)).stderr).toContain(`connect to 127.0.0.1:${kafka}\n`)
    expect((await vltava(`${start} ${other}`)).stderr).toContain('other Kafka ports; stop it first')
    const second = `cluster up -d --data-dir second --brokers 1 --base-port ${other} --kafka-port ${kafka}`
    expect((await vltava(second)).stderr).toMatch(/is in use.*--kafka-port/)

    const target = async (env = {}): Promise<string> =>
      (await vltava('profile current --json', env)).stdout.toString()
    expect(await target()).toContain(`"127.0.0.1:${port}"`)
    expect(await target({ VLTAVA_BOOTSTRAP: 'named:1' })).toContain('"named:1"')
    for (const line of ['topic list', 'health', 'cluster down'])
      expect(await vltava(line)).toMatchObject({ code: 0 })
    // Without --yes, the command names its target and does not connect.
    expect((await vltava('topic delete orders')).stderr).toMatch(/no running broker.*Using 127.0.0.1:7101/)
  })

  it('--kafka-port -1 and --no-finalize -> a restart keeps both, until they are set otherwise', async () => {
    const [port] = await freePorts(1)
    const restart = async (...args: string[]) => {
      if (LocalCluster.exists(place('remembers'))) await command('down', 'remembers')
      const { code, stderr } = await command('up', 'remembers', '-d', ...args)
      expect(code, stderr).toBe(0)
      const client = createClient({ bootstrap: `127.0.0.1:${port}`, log: null })
      const settings = await client.admin.brokers.describeConfigs(1)
      await client.close()
      const value = (name: string) => settings.find((setting) => setting.name === name)!.value
      return [value('kafka.listener.port'), value('auto.finalize'), stderr.includes("Kafka's clients")]
    }
    const first = `--brokers 1 --base-port ${port} --kafka-port -1 --no-finalize`
    expect(await restart(...first.split(' '))).toEqual(['-1', 'never', false])
    expect(await restart()).toEqual(['-1', 'never', false])
    const changed = await restart('--kafka-port', '0', '--set', 'auto.finalize=always')
    expect(changed).toEqual([String(kafkaPortOf('remembers')), 'always', true])
    expect(await restart()).toEqual(changed)
    await command('down', 'remembers')
  })

  it('a port that answers for another program -> exit 1, and nothing is laid out', async () => {
    const server = createServer((_request, response) => response.end('{}'))
    await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
    const { port } = server.address() as AddressInfo
    const refused = await up('foreign', port)
    server.closeAllConnections()
    server.close()
    expect(refused).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(`Port ${port} is in use: another HTTP server answers there`) as string,
    })
    expect(existsSync(place('foreign'))).toBe(false)
  })

  it.each<[string, readonly string[], Record<string, string>]>([
    ['log.level: must be', ['--set', 'log.level=loud'], {}],
    ['--kafka-port', ['--kafka-port', 'many'], {}],
    ['meet at 127.0.0.1', ['--set', 'listener.host=::1'], {}],
    ['cannot share one address', [], { VLTAVA_ADVERTISED_URL: 'ws://127.0.0.1:1' }],
    ['cannot share one address', ['--set', 'kafka.advertised.port=1'], {}],
    ['assigns the listeners', [], { VLTAVA_KAFKA_LISTENERS: 'A://:1' }],
  ])('settings that cannot work -> exit 2 with "%s", and nothing is laid out', async (problem, set, env) => {
    const [port] = await freePorts(1)
    const args = ['cluster', 'up', '-d', '--data-dir', place('refused'), '--base-port', String(port), ...set]
    expect(await runCommand(args, { env })).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(problem),
    })
    expect(existsSync(place('refused'))).toBe(false)
  })

  it('a broker that ends at once -> exit 1 with the end of its log, and no other goes on', async () => {
    const [port] = await freePorts(1)
    mkdirSync(place('broken/node-1'), { recursive: true })
    writeFileSync(place('broken/node-1/lock'), 'garbage')
    const { code, stderr } = await command(
      'up',
      'broken',
      '-d',
      '--brokers',
      '1',
      '--base-port',
      String(port),
    )
    expect({ code, stderr }).toEqual({
      code: 1,
      stderr: expect.stringContaining('lock is damaged') as string,
    })
    const cluster = LocalCluster.load(place('broken'))
    expect(cluster.nodes.filter((node) => cluster.isRunning(node))).toEqual([])
  })

  it('in the foreground: SIGTERM several times -> the brokers are stopped in order', async () => {
    const [port] = await freePorts(1)
    const args = ['--data-dir', place('foreground'), '--brokers', '1', '--base-port', String(port)]
    const running = startCommand(['cluster', 'up', ...args, '--set', 'broker.rack=cellar'])
    await running.whenSaid('Press Ctrl-C to stop.')
    const listed = await runCommand(['broker', 'list', '--bootstrap', `127.0.0.1:${port}`])
    expect(listed.stdout.toString()).toContain('cellar')
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGTERM'] as const) running.child.kill(signal)
    const { code, stderr } = await running.done
    expect(code).toBe(0)
    expect(stderr).toContain('All brokers stopped.')
    expect(existsSync(place('foreground/node-1/clean-shutdown'))).toBe(true)
  })
})

describe('a cluster among other files', () => {
  it('down --delete-data -> only the files of the cluster go; an empty --data-dir is the default', async () => {
    const cwd = place('project')
    mkdirSync(cwd, { recursive: true })
    for (const dataDir of [cwd, join(cwd, '.vltava')]) {
      const cluster = LocalCluster.create({ dataDir, brokers: 1, ports: [1] })
      cluster.useTls()
      enableAuth(dataDir)
      mkdirSync(cluster.node(1).dataDir)
      writeFileSync(cluster.node(1).logFile, '')
    }
    writeFileSync(join(cwd, 'notes.txt'), 'mine')
    const remove = (dataDir: string): Promise<CommandResult> =>
      runCommand(['cluster', 'down', '--data-dir', dataDir, '--delete-data', '--yes'], { cwd })

    expect((await remove('')).stderr).toMatch(
      /Deleted .*\.vltava with all data of 1 broker: node-1, node-1\.log, tls,/,
    )
    expect([existsSync(join(cwd, '.vltava')), LocalCluster.exists(cwd)]).toEqual([false, true])
    expect(await remove('.')).toMatchObject({ code: 0, stderr: expect.stringContaining('stays, because') })
    expect(readdirSync(cwd)).toEqual(['notes.txt'])
  })

  it('up beside a folder tls that it did not make -> refused, and the folder is untouched', async () => {
    mkdirSync(place('site/tls'), { recursive: true })
    const [port] = await freePorts(1)
    expect(await up('site', port)).toMatchObject({ code: 2, stderr: expect.stringContaining('no cluster') })
    expect(readdirSync(place('site'), { recursive: true })).toEqual(['tls'])
  })

  it('chaos --data-dir=~/name -> means the home directory', async () => {
    LocalCluster.create({ dataDir: place('home/taken'), brokers: 1, ports: [1] })
    const { stderr } = await runCommand(['chaos', 'run', '--data-dir=~/taken', '--duration', '1s'], {
      env: { HOME: place('home') },
      cwd: scratch,
    })
    expect(stderr).toContain(`a cluster in ${place('home/taken')} already`)
  })
})
