import { mkdir, mkdtemp, readdir, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { removeTree } from '../../../../src/io/storage/files/file-system.ts'
import { NodeFileSystem } from '../../../../src/io/storage/files/node-file-system.ts'
import { canSymlink } from '../../../support/system.ts'

const disk = new NodeFileSystem()
let root: string

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'vltava-test-files-'))
  return () => rm(root, { recursive: true })
})

// Windows has no modes: a file inherits the ACL of its directory.
it.skipIf(process.platform === 'win32')(
  'SEC-24: a new file -> closed to other users of the machine',
  async () => {
    await (await disk.open(join(root, 'file'), 'create')).close()
    expect((await stat(join(root, 'file'))).mode & 0o027).toBe(0)
  },
)

it.runIf(canSymlink('junction'))(
  'SEC-24: a removed directory holds a symbolic link -> the files behind the link stay',
  async () => {
    for (const name of ['doomed', 'outside']) await mkdir(join(root, name))
    await writeFile(join(root, 'outside', 'file'), '')
    await symlink('../outside', join(root, 'doomed', 'link'), 'junction')
    await removeTree(disk, join(root, 'doomed'))
    expect([await readdir(root), await readdir(join(root, 'outside'))]).toEqual([['outside'], ['file']])
  },
)
