// Real processes that the system refuses a file. Root is refused nothing, so its children become another user once they have loaded.
import { spawnSync } from 'node:child_process'
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'

const NOBODY = 65_534
const isRoot = process.getuid?.() === 0
const user = new RegExp(`uid ${isRoot ? NOBODY : process.getuid?.()}\\b`)
const root = makeDirectory('file-errors')
const url = (path: string): string => JSON.stringify(new URL(`../../${path}`, import.meta.url).href)

chmodSync(root, 0o755)
mkdirSync(join(root, 'readonly'), { mode: 0o555 })
mkdirSync(join(root, 'closed'), { mode: 0 })
mkdirSync(join(root, 'local/tls'), { recursive: true })
for (const name of ['secret', 'local/tls/ca.pem'])
  writeFileSync(join(root, name), 'x'.repeat(40), { mode: 0 })
afterAll(() => {
  chmodSync(join(root, 'closed'), 0o700)
  removeDirectory(root)
})

/** Runs `code` with the exports of `module` as `loaded`. The modules in `lazy` are those that it imports only later. */
function runRefused(
  module: string,
  code: string,
  lazy: readonly string[] = [],
): { status: number | null; stderr: string } {
  const program = `
    const loaded = await import(${url(module)})
    ${lazy.map((path) => `await import(${url(path)})`).join('\n')}
    if (${isRoot}) { process.setgroups([]); process.setgid(${NOBODY}); process.setuid(${NOBODY}) }
    ${code}`
  const args = [
    '--import',
    JSON.parse(url('scripts/register-typescript.mjs')),
    '--input-type=module',
    '-e',
    program,
  ]
  return spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8', timeout: 60_000 })
}

describe.skipIf(process.platform === 'win32')('a file that the user may not use', () => {
  const serve = 'serve --port 0 --kafka-port -1 --log-level silent'
  it.each([
    [
      `${serve} --data-dir readonly`,
      'serve.ts',
      1,
      /may not read and write \S+readonly \(.*mode 0555\).*(chown|chmod)/,
    ],
    [
      `${serve} --data-dir readonly --cluster-secret-file secret`,
      'serve.ts',
      2,
      /may not read \S+secret .*(chown|chmod)/,
    ],
    ['cluster up --data-dir closed', 'cluster/cluster.ts', 1, /may not read and write \S+closed /],
    [
      'cluster down --data-dir closed',
      'cluster/cluster.ts',
      2,
      /cluster\.json cannot be read .*may not enter \S+closed /,
    ],
  ])('vltava %s -> one line with the path, the user and the remedy', (line, module, status, expected) => {
    const result = runRefused('src/cli/main.ts', `await loaded.main(${JSON.stringify(line.split(' '))})`, [
      `src/cli/${module}`,
    ])
    expect(result.stderr).toMatch(/^vltava: .*\n$/)
    expect(result.stderr).toMatch(expected)
    expect(result.stderr).toMatch(user)
    expect(result.status).toBe(status)
  })

  it('startBroker -> the same message, with the code of the system', () => {
    const code = `await loaded.startBroker({ dataDir: 'readonly/data' }).catch((error) => console.error(error.code, error.message))`
    expect(runRefused('src/server/index.ts', code).stderr).toMatch(
      /^EACCES The data directory .*may not create a directory in \S+readonly /,
    )
  })

  it('a local cluster in a closed directory -> is not taken for a missing one', () => {
    const code = `
      console.error(loaded.LocalCluster.exists('readonly'))
      try { console.error(loaded.LocalCluster.exists('closed')) } catch (error) { console.error(error.code) }`
    expect(runRefused('src/cli/local/local-cluster.ts', code).stderr).toBe('false\nEACCES\n')
  })

  it("a local cluster's CA -> is not replaced as if it were missing", () => {
    const code = `try { loaded.ensureLocalTls('local', Date.now()) } catch (error) { console.error(error.path) }`
    expect(runRefused('src/cli/local/local-tls.ts', code).stderr).toBe('local/tls/ca.pem\n')
    chmodSync(join(root, 'local/tls/ca.pem'), 0o600)
    expect(readFileSync(join(root, 'local/tls/ca.pem'), 'utf8')).toBe('x'.repeat(40))
  })
})
