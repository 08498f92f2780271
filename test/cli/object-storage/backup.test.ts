import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { EXIT } from '../../../src/cli/terminal/terminal.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { capture } from '../capture.ts'

async function start(settings: Readonly<Record<string, string>>) {
  const cluster = await startCluster({ brokers: 1, sockets: true, settings })
  onTestFinished(() => cluster.stop())
  return (line: string) =>
    capture((terminal) => runCommand([...line.split(' '), '-b', cluster.bootstrap], terminal))
}

const outcome = (code: number, text: string) => ({ code, text: expect.stringContaining(text) })

describe('vltava backup', () => {
  it('OBJ-26: create, list, verify, lose an object, verify, delete -> the output and the exit code of each', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'vltava-backup-'))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    const url = pathToFileURL(directory).href
    const vltava = await start({ 'remote.storage.url': url })
    expect(await vltava('backup list')).toMatchObject(outcome(EXIT.done, 'There is no backup'))
    expect(await vltava('backup verify')).toMatchObject(outcome(EXIT.failed, 'no complete backup'))
    const detached = (await vltava('backup create --detach --json')).text.match(/{"backupId":"(.*)"}/)!
    await vltava(`backup delete ${detached[1]} --yes`)
    await vltava('topic create t')
    await vltava('produce t hello')
    const created = await vltava('backup create')
    expect(created).toMatchObject(outcome(EXIT.done, 'complete: 1 topic'))
    const [id] = created.text.match(/^\d{8}T\d{6}Z-\w+$/m)!
    expect((await vltava('backup list')).text).toMatch(new RegExp(`${id} +complete +\\S+Z +1 .* no\n`))
    expect(JSON.parse((await vltava(`backup list --from ${url} --json`)).text)).toMatchObject([
      { backupId: id },
    ])
    expect(await vltava('backup verify')).toMatchObject(outcome(EXIT.done, 'is intact: 1 object'))
    const key = readdirSync(directory, { recursive: true, encoding: 'utf8' }).find((each) =>
      each.endsWith('.log'),
    )!
    rmSync(join(directory, key))
    expect(await vltava(`backup verify ${id}`)).toMatchObject(outcome(EXIT.failed, basename(key)))
    expect(await vltava(`backup delete ${id}`)).toMatchObject(outcome(EXIT.usage, '--yes'))
    expect(await vltava(`backup delete ${id} --yes`)).toMatchObject(outcome(EXIT.done, 'is deleted'))
    expect((await vltava('backup list --json')).text).toBe('[]\n')
  })

  it('no store, or a malformed id -> says what is wrong', async () => {
    const vltava = await start({})
    expect((await vltava('backup create')).text).toContain('remote.storage.url')
    expect((await vltava('backup delete a/b --yes')).text).toContain('needs the id of a backup')
  })
})
