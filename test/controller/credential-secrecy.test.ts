import { chmodSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { silentLog } from '../../src/base/log.ts'
import { restrictDirectoryIfUsersExist } from '../../src/controller/access-handlers.ts'
import { EMPTY_IMAGE } from '../../src/core/metadata/cluster-image.ts'
import { alterUser } from '../../src/formats/protocol/security.ts'
import { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import { createNodeEnvironment } from '../../src/server/node-environment.ts'
import { userChange } from '../core/metadata/security/fixtures.ts'
import { Nodes } from '../kafka/nodes.ts'
import { contextWith } from './context-fixture.ts'

describe('the directory of the metadata', () => {
  // Windows has no modes for owner, group and others.
  it.skipIf(process.platform === 'win32')(
    'SEC-36: the first user -> only the owner may enter it',
    async () => {
      const data = mkdtempSync(join(tmpdir(), 'vltava-modes-'))
      const nodes = new Nodes()
      onTestFinished(async () => {
        await nodes.stop()
        rmSync(data, { recursive: true })
      })
      const node = await nodes.start({ 'log.dir': data }, { environment: createNodeEnvironment(silentLog) })
      const metadata = join(data, 'metadata')
      chmodSync(metadata, 0o755)
      await node.broker!.forward(alterUser, { ...userChange('a'), timeoutMs: 60_000 })
      await vi.waitFor(() => expect(statSync(metadata).mode & 0o777).toBe(0o700), { timeout: 60_000 })
    },
  )

  it('no user -> untouched; a mount without modes -> one warning', async () => {
    const [makePrivate, warn] = [vi.fn(() => Promise.reject(new Error('EPERM'))), vi.fn()]
    const fileSystem = Object.assign(new MemoryFileSystem(), { makePrivate })
    const follow = restrictDirectoryIfUsersExist(
      contextWith({ fileSystem, log: { ...silentLog, warn } }),
      '/metadata',
    )
    follow({ ...EMPTY_IMAGE, users: new Map() })
    expect(makePrivate).not.toHaveBeenCalled()
    for (const name of ['a', 'b']) follow({ ...EMPTY_IMAGE, users: new Map([[name, userChange(name)]]) })
    await Promise.resolve()
    expect(warn.mock.calls).toMatchObject([['metadata-not-private', { path: '/metadata' }]])
  })
})
