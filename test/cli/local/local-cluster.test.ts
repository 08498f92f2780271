import { linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { deleteClusterFiles } from '../../../src/cli/local/cluster-directory.ts'
import { LocalCluster } from '../../../src/cli/local/local-cluster.ts'

let scratch: string

beforeEach(() => {
  scratch = mkdtempSync(join(tmpdir(), 'vltava-test-local-cluster-'))
})
afterEach(() => rmSync(scratch, { recursive: true, force: true }))

describe('local cluster', () => {
  it('a copy with hard links -> starts nothing, since both would write to the same files', () => {
    const [original, copy] = [join(scratch, 'original'), join(scratch, 'copy')]
    LocalCluster.create({ dataDir: original, brokers: 1, ports: [7101] })
    mkdirSync(join(original, 'node-1'))
    writeFileSync(join(original, 'node-1/meta.json'), '{}')
    mkdirSync(join(copy, 'node-1'), { recursive: true })
    for (const name of ['cluster.json', 'cluster.secret', 'node-1/meta.json']) {
      linkSync(join(original, name), join(copy, name))
    }
    const cluster = LocalCluster.load(copy)
    expect(() => cluster.start(1)).toThrow(/shares its files with another directory \(hard links\)/)
    expect(cluster.isRunning(cluster.node(1))).toBe(false)
    expect(readdirSync(copy)).not.toContain('node-1.log')
  })

  it('a new directory -> ignores itself in git, and is deleted as a whole', () => {
    const cluster = LocalCluster.create({ dataDir: join(scratch, 'a/b'), brokers: 1, ports: [7101] })
    expect(readFileSync(join(scratch, 'a/b/.gitignore'), 'utf8')).toMatch(/^\*$/m)
    expect(deleteClusterFiles(cluster).isDirectoryDeleted).toBe(true)
    expect(readdirSync(scratch, { recursive: true })).toEqual(['a'])
  })

  it("an existing directory -> gets no .gitignore, and keeps the user's", () => {
    const cluster = LocalCluster.create({ dataDir: scratch, brokers: 1, ports: [7101] })
    expect(readdirSync(scratch)).not.toContain('.gitignore')
    writeFileSync(join(scratch, '.gitignore'), '*\n')
    deleteClusterFiles(cluster)
    expect(readdirSync(scratch)).toEqual(['.gitignore'])
  })

  it('moved to other ports -> the same nodes, each at its new one', () => {
    const cluster = LocalCluster.create({ dataDir: scratch, brokers: 2, ports: [7101, 7102] })
    cluster.reassignPorts(7201)
    expect(cluster.nodes.map(({ id, url }) => [id, url])).toEqual([
      [1, 'ws://127.0.0.1:7201'],
      [2, 'ws://127.0.0.1:7202'],
    ])
  })
})
