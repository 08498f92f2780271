// Parses the subset of the Dockerfile and .dockerignore syntax that the project uses, and refuses the rest.

export interface Instruction {
  readonly name: string
  /** The leading `--name=value` options. */
  readonly flags: Readonly<Record<string, string>>
  readonly text: string
}

export interface Stage {
  readonly name: string | undefined
  readonly nodeMajor: number
  readonly instructions: Instruction[]
}

/** The instructions that the harness understands, with their options. */
const KNOWN_FLAGS: Readonly<Record<string, readonly string[]>> = {
  CMD: [],
  COPY: ['from'],
  ENTRYPOINT: [],
  ENV: [],
  EXPOSE: [],
  FROM: [],
  HEALTHCHECK: ['interval', 'timeout', 'start-period', 'retries'],
  LABEL: [],
  RUN: [],
  USER: [],
  VOLUME: [],
  WORKDIR: [],
}

function significantLines(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
}

export function parseDockerfile(text: string): Stage[] {
  const stages: Stage[] = []
  for (const line of significantLines(text).join('\n').replaceAll('\\\n', '').split('\n')) {
    const instruction = parseInstruction(line)
    if (instruction.name === 'FROM') {
      const [, major, name] = /^node:(\d+)-slim(?: AS (\w+))?$/.exec(instruction.text) ?? unsupported(line)
      stages.push({ name, nodeMajor: Number(major), instructions: [] })
    } else (stages.at(-1) ?? unsupported(line)).instructions.push(instruction)
  }
  return stages
}

function parseInstruction(line: string): Instruction {
  const [, name = '', options = '', text = ''] = /^(\w+) +((?:--\S+ +)*)(.+)$/.exec(line) ?? unsupported(line)
  const flags = [...options.matchAll(/--([^=\s]+)=?(\S*)/g)].map(
    ([, flag, value]) => [flag!, value!] as const,
  )
  const known = KNOWN_FLAGS[name] ?? unsupported(line)
  if (flags.some(([flag]) => !known.includes(flag))) unsupported(line)
  // Variables, quotes and wildcards are left to the shell of RUN.
  const syntax =
    name === 'RUN' ? /^\[|<</ : ['COPY', 'ENV', 'VOLUME', 'WORKDIR'].includes(name) ? /[$"'*?[]/ : null
  if (syntax?.test(text)) unsupported(line)
  return { name, flags: Object.fromEntries(flags), text }
}

/** The shell form is refused, because its shell would not pass signals on. */
export function parseExecForm(text: string): string[] {
  return text.startsWith('[') ? (JSON.parse(text) as string[]) : unsupported(text)
}

/** Returns the entries of the root directory that are in the build context. The file must be an allowlist. */
export function parseDockerignore(text: string): string[] {
  const [first = '', ...exceptions] = significantLines(text)
  if (first !== '*') unsupported(first)
  return exceptions.map((line) => (/^![\w.-]+$/.test(line) ? line.slice(1) : unsupported(line)))
}

export function unsupported(line: string): never {
  throw new Error(`The test harness does not understand "${line}". Extend test/deploy/support/.`)
}
