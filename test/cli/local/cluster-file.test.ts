// cluster.json in directories that were renamed, copied, or written by 0.1.0.
import { cpSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { localNode, readClusterFile, writeClusterFile } from '../../../src/cli/local/cluster-directory.ts'

const PROCESS = { pid: 4711, bootId: 'boot', startTime: '99' }

let scratch: string
let before: string
let after: string

beforeEach(() => {
  scratch = mkdtempSync(join(tmpdir(), 'vltava-test-cluster-file-'))
  before = join(scratch, 'before')
  after = join(scratch, 'after')
  mkdirSync(before)
  writeClusterFile(before, [localNode(before, { id: 1, port: 7101, process: PROCESS })])
})
afterEach(() => rmSync(scratch, { recursive: true, force: true }))

/** As 0.1.0 wrote it: the paths, and nothing that tells the directory from a copy. */
function makeOld(dataDir: string): void {
  const file = join(dataDir, 'cluster.json')
  const nodes = [{ id: 1, port: 7101, dataDir: join(dataDir, 'node-1'), process: PROCESS }]
  writeFileSync(file, JSON.stringify({ formatVersion: 1, nodes }))
}

describe.each([
  ['this release', () => {}],
  ['0.1.0', makeOld],
])('cluster.json of %s', (_release, prepare) => {
  beforeEach(() => prepare(before))

  it('where it was written -> its nodes and their processes', () => {
    const { nodes, copiedClusterProcesses: original } = readClusterFile(before)
    expect(nodes).toEqual([
      {
        id: 1,
        port: 7101,
        url: 'ws://127.0.0.1:7101',
        dataDir: join(before, 'node-1'),
        logFile: join(before, 'node-1.log'),
        process: PROCESS,
      },
    ])
    expect(original).toBeNull()
  })

  it('renamed -> the same nodes in their new place', () => {
    renameSync(before, after)
    expect(readClusterFile(after)).toMatchObject({
      nodes: [{ dataDir: join(after, 'node-1'), logFile: join(after, 'node-1.log'), process: PROCESS }],
      copiedClusterProcesses: null,
    })
  })

  it('copied -> nodes of its own, which do not run, whatever becomes of the original', () => {
    cpSync(before, after, { recursive: true })
    const copy = {
      nodes: [{ dataDir: join(after, 'node-1'), process: null }],
      copiedClusterProcesses: [PROCESS],
    }
    expect(readClusterFile(after)).toMatchObject(copy)
    expect(readClusterFile(before)).toMatchObject({
      nodes: [{ process: PROCESS }],
      copiedClusterProcesses: null,
    })
  })
})

describe('cluster.json', () => {
  it('copied, and the original was renamed -> still a copy', () => {
    cpSync(before, after, { recursive: true })
    renameSync(before, join(scratch, 'elsewhere'))
    expect(readClusterFile(after).copiedClusterProcesses).toEqual([PROCESS])
  })
})
