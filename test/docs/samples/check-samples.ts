// Chooses the check for each sample by its language.
import { problemsOfJson, problemsOfProperties, problemsOfYaml } from './configs.ts'
import { problemAt, type Sample } from './sample.ts'
import { problemsOfScript } from './shell.ts'
import { problemsOfPrograms } from './typescript.ts'

type Check = (sample: Sample, all: readonly Sample[]) => readonly string[] | Promise<readonly string[]>

/** A diff changes a sample of its page, so the lines that it keeps or removes must be there. */
const problemsOfDiff: Check = (diff, all) => {
  const samples = all.filter(({ path, language }) => path === diff.path && language !== 'diff')
  const before = diff.text
    .split('\n')
    .flatMap((line) => (line.startsWith('+') ? [] : line.slice(1)))
    .join('\n')
  return samples.some(({ text }) => text.includes(before))
    ? []
    : [problemAt(diff, -1, 'the diff applies to no sample of this page')]
}

const CHECKS: Readonly<Record<string, Check>> = {
  sh: problemsOfScript,
  yaml: problemsOfYaml,
  json: problemsOfJson,
  properties: problemsOfProperties,
  ini: problemsOfProperties,
  diff: problemsOfDiff,
}
/** These are compiled together, because loading the source takes seconds. */
const COMPILED = ['ts', 'js', 'html']
/** Output and diagrams, which are not code. */
const UNCHECKED = ['text', 'mermaid']

/** Of a page of HTML, its inline modules. */
function programsIn(sample: Sample): readonly Sample[] {
  if (sample.language !== 'html') return COMPILED.includes(sample.language) ? [sample] : []
  return [...sample.text.matchAll(/<script type="module">(.*?)<\/script>/gs)].map(({ 1: text, index }) => ({
    ...sample,
    language: 'js',
    text: text!,
    line: sample.line + sample.text.slice(0, index).split('\n').length - 1,
  }))
}

/** Each problem starts with its file and line. */
export async function problemsOfSamples(samples: readonly Sample[]): Promise<readonly string[]> {
  const problems = [...problemsOfPrograms(samples.flatMap(programsIn))]
  const known = [...COMPILED, ...Object.keys(CHECKS), ...UNCHECKED]
  for (const sample of samples) {
    if (known.includes(sample.language))
      problems.push(...((await CHECKS[sample.language]?.(sample, samples)) ?? []))
    else {
      const remedy = `use a fenced block in one of ${known.join(', ')}`
      problems.push(problemAt(sample, -1, `nothing checks the language "${sample.language}"; ${remedy}`))
    }
  }
  return problems
}
