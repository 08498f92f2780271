// Checks samples of config files. Those of a node must pass the reader that `vltava serve --config` uses.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { LineCounter, parseAllDocuments, visit } from 'yaml'
import { readApplyFile } from '../../../src/cli/apply/read-file.ts'
import { NODE_SETTINGS } from '../../../src/core/metadata/settings/node-settings.ts'
import { readConfig } from '../../../src/server/config.ts'
import { readConfigFile } from '../../../src/server/config-file.ts'
import { problemAt, type Sample } from './sample.ts'
import { problemsOfCalls } from './shell.ts'

/** A dotted key counts even if no setting has its name, so that a file of one misspelled setting is still checked. */
function isNodeConfig(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  const prefixes = Object.keys(NODE_SETTINGS).map((name) => name.split('.')[0])
  const keys = Object.keys(value)
  return (
    keys.some((key) => key.includes('.') && prefixes.includes(key.split('.')[0])) ||
    (keys.length > 0 && keys.every((key) => prefixes.includes(key)))
  )
}

async function problemsOfNodeConfig(sample: Sample): Promise<readonly string[]> {
  const directory = mkdtempSync(join(tmpdir(), 'vltava-sample-'))
  const path = join(directory, 'node.yaml')
  try {
    writeFileSync(path, sample.text)
    readConfig({ flags: {}, environment: {}, file: await readConfigFile(path) })
    return []
  } catch (error) {
    const [, line = '1', message] = /^(?:, line (\d+))?[,:]? ?(.*)/s.exec(
      (error as Error).message.replace(path, ''),
    )!
    return [problemAt(sample, Number(line) - 1, message!)]
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Also checks the calls of vltava in the `command` of a Compose file and in the `run` of a workflow. */
export async function problemsOfYaml(sample: Sample): Promise<readonly string[]> {
  const lineCounter = new LineCounter()
  const lineAt = (offset: number): number => lineCounter.linePos(offset).line - 1
  const documents = parseAllDocuments(sample.text, { lineCounter, prettyErrors: false })
  const error = documents.flatMap(({ errors }) => errors)[0]
  if (error !== undefined) return [problemAt(sample, lineAt(error.pos[0]), error.message)]
  if (isNodeConfig(documents[0]?.toJS())) return await problemsOfNodeConfig(sample)
  if (/^(?:brokerSettings|topics|acls|quotas):$|^groups:\n.*\n +configs:/m.test(sample.text)) {
    const read = readApplyFile(Buffer.from(sample.text))
    return 'problems' in read
      ? read.problems.map(({ line, message }) => problemAt(sample, (line ?? 1) - 1, message))
      : []
  }
  const checks: Promise<readonly string[]>[] = []
  for (const document of documents) {
    visit(document, {
      Scalar(_, { value, range }) {
        if (typeof value === 'string' && /vltava(?:\.cjs)? /.test(value))
          checks.push(problemsOfCalls(sample, value, lineAt(range![0])))
      },
    })
  }
  return (await Promise.all(checks)).flat()
}

/** Accepts one value, or one value on each line. */
export async function problemsOfJson(sample: Sample): Promise<readonly string[]> {
  const lines = sample.text.split('\n')
  const texts = lines.every((line) => /^\{.*\}$/.test(line)) ? lines : [sample.text]
  const problems = texts.flatMap((text, i) => {
    try {
      JSON.parse(text)
      return []
    } catch (error) {
      return [problemAt(sample, i, (error as Error).message)]
    }
  })
  if (problems.length > 0 || !isNodeConfig(JSON.parse(texts[0]!))) return problems
  return await problemsOfNodeConfig(sample)
}

/** Java's properties and systemd's units. The `Exec` lines of a unit are checked as commands. */
export async function problemsOfProperties(sample: Sample): Promise<readonly string[]> {
  const problems: string[] = []
  for (const { 0: entry, index } of sample.text.matchAll(/^(?:\\\n|.)+$/gm)) {
    const line = sample.text.slice(0, index).split('\n').length - 1
    const command = /^Exec\w+=(.*)/s.exec(entry)?.[1]
    if (command !== undefined) problems.push(...(await problemsOfCalls(sample, command, line)))
    else if (!/^\s*(?:[#;]|\[\w+\]$|[\w.-]+ ?=)/.test(entry))
      problems.push(problemAt(sample, line, 'expected name=value, a [section] or a comment'))
  }
  return problems
}
