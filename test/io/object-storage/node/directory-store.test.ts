import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { DirectoryStore } from '../../../../src/io/object-storage/node/directory-store.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { listAll } from '../../../contracts/object-store-contract.ts'
import { HAS_FILE_MODES } from '../../../support/system.ts'

const BYTE = Uint8Array.of(1)

function setUp() {
  const parent = mkdtempSync(join(tmpdir(), 'vltava-store-'))
  onTestFinished(() => rmSync(parent, { recursive: true }))
  const root = join(parent, 'store')
  const clock = new ManualClock()
  clock.jumpWall(Date.now() - clock.wallMs())
  const open = (): DirectoryStore => new DirectoryStore(pathToFileURL(root).href, clock, 1_000)
  return { root, clock, open, store: open() }
}

test('directory: does not exist -> reads say so, and a put creates it closed to other users', async () => {
  const { root, store } = setUp()
  await expect(store.list('')).rejects.toThrow('the directory does not exist')
  await expect(store.get('a')).rejects.toThrow('the directory does not exist')
  expect(existsSync(root)).toBe(false)
  await store.put('a', BYTE)
  expect(await store.get('a')).toEqual(BYTE)
  if (HAS_FILE_MODES)
    expect([root, join(root, 'a')].map((path) => statSync(path).mode & 0o007)).toEqual([0, 0])
})

test('directory: an empty mount point takes its place -> every call fails until it is back', async () => {
  const { root, store } = setUp()
  await store.put('a', BYTE)
  renameSync(root, `${root}-away`)
  mkdirSync(root)
  for (const result of await Promise.allSettled([
    store.put('b', BYTE),
    store.get('a'),
    store.head('a'),
    store.delete('a'),
    store.list(''),
  ]))
    expect(result).toMatchObject({
      reason: { code: 'REMOTE_STORAGE_UNAVAILABLE', message: expect.stringContaining('unmounted') },
    })
  expect(readdirSync(root)).toEqual([])
  rmdirSync(root)
  renameSync(`${root}-away`, root)
  expect(await store.get('a')).toEqual(BYTE)
})

test('OBJ-10: directory: what a crash left behind -> never listed, and old partial files are deleted', async () => {
  const { root, store } = setUp()
  mkdirSync(join(root, 'empty/too'), { recursive: true })
  mkdirSync(join(root, '.incoming'))
  for (const name of ['old', 'in-progress']) writeFileSync(join(root, '.incoming', name), 'x')
  utimesSync(join(root, '.incoming/old'), 0, 0)
  await store.put('a', BYTE)
  expect(readdirSync(join(root, '.incoming'))).toEqual(['in-progress'])
  expect(await listAll(store, '', true)).toEqual(['a 1'])
})

test('directory: deletes of other brokers prune the directory of a put -> every put lands', async () => {
  const { open, store } = setUp()
  await Promise.all(
    [open(), open(), open()].map(async (broker, id) => {
      for (let i = 0; i < 30; i++) {
        await broker.put(`a/b/${id}`, BYTE)
        expect(await broker.get(`a/b/${id}`)).toEqual(BYTE)
        await broker.delete(`a/b/${id}`)
      }
    }),
  )
  expect(await listAll(store, '')).toEqual([])
})

test('directory: no response in time -> running and queued calls fail, and later ones work', async () => {
  const { store, clock } = setUp()
  await store.put('a', BYTE)
  const results = Promise.allSettled(Array.from({ length: 6 }, () => store.get('a')))
  clock.advance(1_000)
  for (const result of await results)
    expect(result).toMatchObject({ reason: { message: expect.stringContaining('no progress') } })
  expect(await store.get('a')).toEqual(BYTE)
})
