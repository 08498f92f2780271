import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { credentialSource } from '../../../../src/io/object-storage/node/s3-credentials.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'

const KEYS = { accessKeyId: 'id', secretAccessKey: 'hidden/+=' }
const LINES = 'aws_access_key_id=id\naws_secret_access_key=hidden/+=\n'

function fromFile(content: string | Uint8Array) {
  const directory = mkdtempSync(join(tmpdir(), 'vltava-keys-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const credentialsFile = join(directory, 'keys')
  writeFileSync(credentialsFile, content)
  const clock = new ManualClock()
  const variables = { AWS_ACCESS_KEY_ID: 'other', AWS_SECRET_ACCESS_KEY: 'other', AWS_SESSION_TOKEN: 'other' }
  return {
    read: credentialSource({ credentialsFile, usesAwsChain: false }, { clock, variables }),
    clock,
    credentialsFile,
  }
}

test.each([
  ['two lines', LINES],
  ['UTF-16', Buffer.from(`\ufeff${LINES}`, 'utf16le')],
  ['an env file', '# keys\r\nexport AWS_ACCESS_KEY_ID="id"\r\nAWS_SECRET_ACCESS_KEY = \'hidden/+=\' \r\n'],
  ['profiles', `[default]\n${LINES}[other]\naws_access_key_id=x\naws_session_token=y`],
])('credentials file: %s -> its keys, and nothing of the environment', async (_, content) => {
  expect(await fromFile(content).read()).toEqual(KEYS)
})

test.each([
  ['has no AWS_ACCESS_KEY_ID', 'id:hidden'],
  ['has no AWS_SECRET_ACCESS_KEY', 'aws_access_key_id=hidden'],
  ['AWS_SESSION_TOKEN that is not one line of ASCII', `${LINES}aws_session_token=hidden…`],
  ['more than 1048576 bytes', 'hidden'.repeat(200_000)],
])('OBJ-23: credentials file: %s -> an error that quotes none of it', async (text, content) => {
  const error = inspect(
    await fromFile(content)
      .read()
      .catch((thrown: unknown) => thrown),
  )
  expect(error).toContain(text)
  expect(error).not.toContain('hidden')
})

test('credentials file: removed, then replaced -> an error, then the new keys', async () => {
  const { read, clock, credentialsFile } = fromFile(LINES)
  await read()
  rmSync(credentialsFile)
  expect(await read()).toEqual(KEYS)
  clock.advance(5_000)
  await expect(read()).rejects.toThrow('credentials.file cannot be read: ENOENT')
  writeFileSync(credentialsFile, `${LINES}aws_session_token=new`)
  expect(await read()).toEqual({ ...KEYS, sessionToken: 'new' })
})

test('a stand-in for the chain: loaded only on request and once, and its errors are not quoted', async () => {
  const provider = vi.fn().mockRejectedValueOnce(new Error('hidden')).mockResolvedValue(KEYS)
  const loadChain = vi.fn(async () => ({ defaultProvider: () => provider }))
  const source = (usesAwsChain: boolean) =>
    credentialSource(
      { credentialsFile: null, usesAwsChain },
      { clock: new ManualClock(), variables: {}, loadChain },
    )
  await expect(source(false)()).rejects.toThrow('the environment has no AWS_ACCESS_KEY_ID')
  expect(loadChain).not.toHaveBeenCalled()
  const read = source(true)
  await expect(read()).rejects.toThrow(/^(?!.*hidden).*found no credentials/)
  expect(await read()).toEqual(KEYS)
  expect(loadChain).toHaveBeenCalledOnce()
  loadChain.mockRejectedValue(new Error('not installed'))
  await expect(source(true)()).rejects.toThrow('needs the package @aws-sdk/credential-provider-node')
})

test.each([
  ['"a" # rotated in "March"', 'a'],
  ["'a'# old", 'a'],
  ['a\t#old', 'a'],
  [' a ; old', 'a'],
  ['"a # b" # c', 'a # b'],
  ['a#b;c', 'a#b;c'],
  [' #a', '#a'],
  [' # none yet', undefined],
])('credentials file: the value %s -> %s', async (value, expected) => {
  expect((await fromFile(`${LINES}AWS_SESSION_TOKEN=${value}`).read()).sessionToken).toBe(expected)
})
