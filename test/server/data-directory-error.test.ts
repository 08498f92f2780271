// The errors are made here, because root is refused nothing. test/cli/file-errors.slow.test.ts gets them from the system.
import { chmodSync, mkdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import type { Runner } from '../../src/io/platform/node/node-process.ts'
import { CorruptLogError } from '../../src/io/storage/segment/batch-scan.ts'
import { VltavaError } from '../../src/model/errors.ts'
import { explainDataDirectoryError, explainPartitionFileError } from '../../src/server/data-directory.ts'
import { cannotBeRead } from '../../src/server/security/input-files.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'

const root = makeDirectory('data-directory-error')
afterAll(() => removeDirectory(root))
for (const file of ['ours/meta.json', 'shared/notes.txt', "it's/lost+found/x", 'file']) {
  mkdirSync(dirname(join(root, file)), { recursive: true })
  writeFileSync(join(root, file), '')
}

const STRANGER: Runner = { name: 'app', ids: { uid: 54321, gid: 7 }, place: 'host' }
const systemError = (code: string, syscall: string, path?: string): Error =>
  Object.assign(new Error(`${code}: ${syscall}`), { code, syscall, path: path && join(root, path) })
const explain = (error: Error, directory: string, runner = STRANGER): string =>
  (explainDataDirectoryError(error, join(root, directory), runner) as Error).message.replaceAll(root, '')

describe.skipIf(process.platform === 'win32')('a data directory that cannot be used', () => {
  it.each([
    ['EACCES', 'open', 'ours/lock', 'ours', 'the user app (uid 54321) may not read and write /ours (owner '],
    ['EPERM', 'rename', 'ours/meta.json', 'ours', 'run "sudo chown -R 54321:7 /ours".'],
    ['EACCES', 'open', "it's/lock", "it's", `run "sudo chown 54321:7 '/it'\\''s'".`],
    ['EACCES', 'open', 'shared/lock', 'shared', 'It holds other files, so choose another data directory.'],
    [
      'EACCES',
      'mkdir',
      'shared/a',
      'shared/a/b',
      '"sudo mkdir -p /shared/a/b && sudo chown 54321:7 /shared/a/b"',
    ],
    ['EEXIST', 'mkdir', 'file', 'file', '/file is a file, but must be a directory'],
    ['ENOTDIR', 'mkdir', 'file/a', 'file/a', '/file is a file, but must be a directory'],
    ['EROFS', 'open', 'ours/lock', 'ours', 'read-only file system. Mount a writable volume'],
    [
      'ENOSPC',
      'write',
      undefined,
      'ours',
      'The data directory /ours cannot be used: its disk has no free space',
    ],
    ['EDQUOT', 'write', undefined, 'ours', 'the user app (uid 54321) has used up a disk quota'],
  ])('%s in %s of %s -> the cause and the remedy', (code, syscall, path, directory, expected) => {
    expect(explain(systemError(code, syscall, path), directory)).toContain(expected)
  })

  it("a partition's file -> the user and the remedy, if a permission is missing", () => {
    const advice = (code: string) =>
      explainPartitionFileError(systemError(code, 'open', 'ours/meta.json'), join(root, 'ours'), STRANGER)
    expect(advice('EACCES')).toMatch(/^the user app \(uid 54321\) may not.*sudo chown -R 54321:7/)
    expect(advice('EMFILE')).toBe(null)
  })

  it.each([
    [{ place: 'kubernetes' }, 'set fsGroup: 7'],
    [{ place: 'container' }, 'change the owner on the host'],
    [{ name: null }, 'the user with uid 54321 may not'],
    [{ ids: null }, 'the user app may not read and write /ours. Allow that'],
  ] as const)('%j -> advice that fits', (runner, expected) => {
    expect(explain(systemError('EACCES', 'open', 'ours/lock'), 'ours', { ...STRANGER, ...runner })).toContain(
      expected,
    )
  })

  it('of this user -> chmod, unless the mode allows the access', () => {
    const owner = { ...STRANGER, ids: statSync(root) }
    mkdirSync(join(root, 'mine'), { mode: 0o500 })
    const error = systemError('EACCES', 'open', 'mine/lock')
    expect(explain(error, 'mine', owner)).toContain('mode 0500). Run "chmod u+rwX /mine".')
    chmodSync(join(root, 'mine'), 0o700)
    expect(explain(error, 'mine', owner)).toContain('SELinux')
  })

  it('a dangling link -> says so', () => {
    symlinkSync('nowhere', join(root, 'link'))
    expect(explain(systemError('ENOENT', 'mkdir', 'link'), 'link')).toContain('/link is a symbolic link')
  })

  it('any error -> keeps its code', () => {
    const cause = systemError('EROFS', 'open', 'ours/lock')
    for (const error of [cause, new VltavaError('STORAGE_ERROR', cause.message, { cause })])
      expect(explainDataDirectoryError(error, root)).toMatchObject({
        code: Reflect.get(error, 'code'),
        message: expect.stringContaining('read-only'),
        cause,
      })
  })

  it.each([
    systemError('EACCES', 'listen'),
    systemError('EACCES', 'open', 'shared/notes.txt'),
    new VltavaError('STORAGE_ERROR', 'No hard links.', { cause: systemError('EPERM', 'link', 'ours/lock') }),
  ])('$message, which has another cause -> unchanged', (error) => {
    expect(explainDataDirectoryError(error, join(root, 'ours'))).toBe(error)
  })

  it('a corrupt metadata log -> the remedy for metadata, which no replica repairs', () => {
    const error = new CorruptLogError(
      join(root, 'ours/metadata/0.log'),
      { position: 9, offset: 1 },
      'bad CRC',
    )
    expect(explain(error, 'ours')).toMatch(/bad CRC\. Neither waiting .* move \/ours\/metadata out/)
  })

  it.each([
    ['file', 'EACCES', 'host', /uid 54321\) may not read \S+file \(owner .*"sudo chown 54321 \S+file"$/],
    ['file', 'EACCES', 'kubernetes', /Set fsGroup: 7 /],
    ['shared/hunter2', 'EACCES', 'host', /may not enter \S+shared \(owner /],
    ['shared', 'EISDIR', 'container', /it is a directory.*bind mount/],
    ['hunter2', 'ENOENT', 'container', /no such file exists in this container$/],
  ] as const)(
    'the secret file %s, %s on %s -> a remedy, and no name that may be the secret',
    (path, code, place, expected) => {
      const text = cannotBeRead(join(root, path), systemError(code, 'open', path), { ...STRANGER, place })
      expect(text).toMatch(expected)
      expect(text).not.toContain('hunter2')
    },
  )
})
