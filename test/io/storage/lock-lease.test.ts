// The lock of a data directory whose volume is shared by containers or machines.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { readLockOwnerPid } from '../../../src/io/storage/directory/lock-owner.ts'
import { type FileHolds, posixError } from '../../../src/io/storage/files/file-system.ts'
import { OverlayFileSystem } from '../../../src/io/storage/files/file-system-views.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import type { LogDirectoryOptions } from '../../../src/io/storage/log-directory.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { nextTurn } from '../../support/promises.ts'
import { CREATE, fill, type OpenedDirectory, openDirectory, P0, PATH } from './directory-fixtures.ts'
import { batchOf, cpu } from './fixtures.ts'
import { memoryDisk } from './memory-disk.ts'

const IN_USE = /in use by the process with pid 1 of another container or machine/

/** Pid 1 of a container. It is frozen while its clock is not advanced. */
interface Node {
  readonly clock: ManualClock
  readonly process: LogDirectoryOptions['process']
  opened?: OpenedDirectory
  error?: string
}

class Volume {
  readonly held = new Set<string>()
  readonly disk: MemoryFileSystem
  #startCount = 0

  constructor({
    hasHolds = true,
    ...options
  }: Parameters<typeof memoryDisk>[0] & { hasHolds?: boolean } = {}) {
    this.disk = memoryDisk({ rules: 'posix', ...options })
    const holds: FileHolds = {
      hold: (path) => {
        this.disk.plant(path, new Uint8Array(0))
        this.held.add(path)
        return () => this.held.delete(path)
      },
      isHeld: (path) => (this.disk.peek(path) === null ? null : this.held.has(path)),
    }
    if (hasHolds) Object.assign(this.disk, { holds })
  }

  get lockNames(): string[] {
    return this.disk.peekNames(PATH).filter((name) => name.startsWith('lock'))
  }

  async start(bootId: string, options: Partial<LogDirectoryOptions> = {}): Promise<Node> {
    const number = ++this.#startCount
    const node: Node = {
      clock: new ManualClock(),
      process: {
        identity: { bootId, pid: 1, startTime: String(number) },
        pidNamespace: `${bootId}/${number}`,
        descriptorsMax: Number.POSITIVE_INFINITY,
        memoryMaxBytes: Number.POSITIVE_INFINITY,
        isRunning: ({ startTime }) => startTime === String(number),
        fail() {},
      },
    }
    openDirectory(this.disk, { ...node, random: seededRandom(number), ...options }).then(
      (opened) => Object.assign(node, { opened }),
      (error: unknown) => Object.assign(node, { error: String(error) }),
    )
    await nextTurn()
    return node
  }
}

async function run(ms: number, ...nodes: readonly Node[]): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 250) {
    for (const { clock } of nodes) clock.advance(250)
    await nextTurn()
  }
}

describe('log directory: a second container', () => {
  it('STO-22: the owner is frozen, and then killed -> refused at once, and then admitted at once', async () => {
    const volume = new Volume()
    await volume.start('a')
    const { error, process } = await volume.start('a')
    expect(error).toMatch(IN_USE)
    expect(await readLockOwnerPid({ fileSystem: volume.disk, cpu, process }, PATH)).toBe(1)
    volume.held.clear()
    expect((await volume.start('a')).opened).toBeDefined()
    expect(volume.lockNames).toHaveLength(2)
  })

  it.each(['a', 'b'])('a timeout, on machine %s -> waits that long for the owner to stop', async (bootId) => {
    const volume = new Volume()
    const owner = await volume.start('a')
    const impatient = await volume.start(bootId, { lockTimeoutMs: 3_000 })
    const next = await volume.start(bootId, { lockTimeoutMs: 60_000 })
    await run(20_000, owner, impatient, next)
    expect(impatient.error).toMatch(IN_USE)
    expect(next.opened ?? next.error).toBeUndefined()
    await owner.opened!.directory.close({ cleanBrokerEpoch: 7 })
    await run(500, next)
    expect(next.opened!.directory.cleanShutdownBrokerEpoch).toBe(7)
    expect(volume.lockNames).toHaveLength(2)
    expect(owner.clock.pendingTimers).toBe(0)
  })

  it.each([
    { pid: 1, saves: true, isDryRun: false, waitMs: 500 },
    { pid: 1, saves: true, isDryRun: true, waitMs: 500 },
    { pid: 1, saves: false, isDryRun: false, waitMs: 10_000 },
    { pid: 4711, saves: false, isDryRun: false, waitMs: 0 },
  ])('STO-22: a lock of 0.4.0, %o -> its checkpoints decide', async ({ pid, saves, isDryRun, waitMs }) => {
    const volume = new Volume()
    let inode = 0
    Object.assign(volume.disk, { identify: async () => ({ inode: String(saves ? inode++ : 0) }) })
    const lock = { id: 'old', bootId: 'a', pid, startTime: '0', directory: PATH }
    volume.disk.plant(`${PATH}/lock`, cpu.encodeUtf8(JSON.stringify(lock)))
    const next = await volume.start('a', isDryRun ? { fileSystem: new OverlayFileSystem(volume.disk) } : {})
    await run(waitMs, next)
    expect(next).toMatchObject(
      saves ? { error: expect.stringMatching(IN_USE) } : { opened: { failures: [] } },
    )
    expect(volume.lockNames).toHaveLength(saves ? 1 : 2)
  })
})

describe('log directory: the lease', () => {
  it.each([
    ['on another machine, whose hold does not show', 'b', true],
    ['in another container, without holds', 'a', false],
  ])(
    'STO-22: the owner is %s -> refused while it runs, admitted after 10 s of silence',
    async (_name, bootId, hasHolds) => {
      const volume = new Volume({ hasHolds })
      const owner = await volume.start('a')
      volume.held.clear()
      const refused = await volume.start(bootId)
      await run(1_500, owner, refused)
      expect(refused.error).toMatch(IN_USE)
      expect(owner.opened!.failures).toEqual([])
      const next = await volume.start(bootId)
      await run(9_750, next)
      expect(next.opened).toBeUndefined()
      await run(250, next)
      await next.opened!.directory.close({ cleanBrokerEpoch: null })
      expect(volume.lockNames).toEqual([])
    },
  )

  it('STO-22: a suspended owner wakes after a takeover -> it fails, and changes no file', async () => {
    const changes: string[] = []
    const volume = new Volume({
      hasHolds: false,
      onOperation({ kind, path }) {
        if (/write|truncate|rename|remove|link/.test(kind)) changes.push(`${kind} ${path}`)
        return undefined
      },
    })
    const owner = await volume.start('a')
    const { directory, failures } = owner.opened!
    const log = await directory.openPartition(P0, CREATE)
    await run(10_000, await volume.start('b'))
    changes.length = 0
    const wallMs = owner.clock.wallMs() + 10_000
    owner.clock.wallMs = () => wallMs
    await expect(log.appendAsLeader(batchOf({ text: 'late' }), 1).written).rejects.toThrow()
    await expect(directory.fileSystem.open(`${PATH}/vote`, 'create')).rejects.toThrow('lost the lock')
    await directory.close({ cleanBrokerEpoch: 7 })
    expect(failures.map(String)).toEqual([expect.stringContaining('lost the lock')])
    expect(changes).toEqual([])
  })

  it('a suspended owner that nobody has replaced -> goes on', async () => {
    const { clock, opened } = await new Volume().start('a')
    const wallMs = clock.wallMs() + 3_600_000
    clock.wallMs = () => wallMs
    await fill(opened!.directory, ['a'])
    expect(opened!.failures).toEqual([])
  })

  it.each([0, 1_000])(
    'STO-22: the lock is removed %i ms before a shutdown -> no clean shutdown',
    async (ms) => {
      const volume = new Volume()
      const owner = await volume.start('a')
      await volume.disk.remove(`${PATH}/lock`)
      await run(ms, owner)
      expect(owner.opened!.failures).toHaveLength(ms === 0 ? 0 : 1)
      await owner.opened!.directory.close({ cleanBrokerEpoch: 7 })
      expect(volume.disk.peekNames(PATH)).not.toContain('clean-shutdown')
    },
  )

  it.each([
    ['EMFILE', 0],
    ['EIO', 1],
  ] as const)('renewals meet %s for longer than the lease -> %i failures', async (code, count) => {
    const volume = new Volume()
    const owner = await volume.start('a')
    volume.disk.list = () => Promise.reject(posixError(code, PATH))
    await run(8_000, owner)
    expect(owner.opened!.failures).toHaveLength(count)
  })

  it('STO-22: the owner wakes while the probes of three starters expire -> at most one of all may write', async () => {
    const winners = new Set<number>()
    for (let seed = 1; seed <= 100; seed++) {
      const random = seededRandom(seed)
      const volume = new Volume({
        async onOperation() {
          for (let turns = random.below(random.below(4) === 0 ? 600 : 4); turns > 0; turns--)
            await Promise.resolve()
          return undefined
        },
      })
      const nodes: Node[] = []
      for (const bootId of 'abcd') nodes.push(await volume.start(bootId))
      for (const { clock } of nodes.slice(1)) clock.advance(10_000)
      for (let turns = random.below(1_500); turns > 0; turns--) await Promise.resolve()
      nodes[0]!.clock.advance(10_000)
      await nextTurn()
      const writers = nodes.filter(({ opened }) => opened?.failures.length === 0)
      expect(writers.length, `seed ${seed}`).toBeLessThanOrEqual(1)
      winners.add(nodes.indexOf(writers[0]!))
    }
    expect([...winners]).toEqual(expect.arrayContaining([0, 1, 2, 3]))
  })
})
