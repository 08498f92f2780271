import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { capture } from '../capture.ts'

const directory = mkdtempSync(join(tmpdir(), 'vltava-serve-'))
const path = join(directory, 'node.yaml')
const dataDir = join(directory, 'data')
afterAll(() => rmSync(directory, { recursive: true }))

function serve(line: string, env: Record<string, string> = {}): ReturnType<typeof capture> {
  writeFileSync(path, `node.id: 4\n${line}\n`)
  const args = ['serve', '--config', path, '--data-dir', dataDir, '--port', '0', '--kafka-port', '0']
  return capture((terminal) => runCommand(args, terminal), { env })
}

describe('a config file whose settings do not fit together', () => {
  it.each([
    ['controller.quorum.voters', '1@localhost:1', 'add it there'],
    ['process.roles', 'broker', 'needs controller.quorum.voters'],
    ['bootstrap.admin.password.file', 'admin.password', 'set login to required'],
  ])('%s: %s -> refused with the line and the fix, before anything is written', async (name, value, fix) => {
    const { code, text } = await serve(`${name}: ${value}`)
    expect(text).toContain(`${path}, line 2, ${name}: `)
    expect(text).toContain(fix)
    expect([code, existsSync(dataDir)]).toEqual([2, false])
  })

  it('the environment overrides the line -> the file is not blamed', async () => {
    const { code, text } = await serve('process.roles: auto', { VLTAVA_PROCESS_ROLES: 'broker' })
    expect([code, text]).toEqual([2, expect.stringMatching(/^vltava: process\.roles: /)])
  })
})
