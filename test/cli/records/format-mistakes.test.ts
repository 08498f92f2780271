import { expect, it } from 'vitest'
import { checkFormat, isJsonFormat } from '../../../src/cli/records/record-format.ts'

it.each(['json', 'JSON', 'jsonl', 'NDJSON', 'json\\n', 'json\n'])(
  '%j -> JSON, without a warning',
  (format) => {
    expect([isJsonFormat(format), checkFormat({ format, group: 'g' })]).toEqual([true, null])
  },
)

it.each(['%s', '%o\\n', '%%%s', '{"v":%s}', '%k{hex} %v', '%%k{hex}%s'])('%j -> no warning', (format) => {
  expect(checkFormat({ format, group: 'g' })).toBeNull()
})

it.each([
  ...['.', 'x\\n', '\\n', 'order: ?\\n', 'value: {}\\n', '%%', '%%s', '%{value%}'],
  ...['yaml', 'TEXT', 'yaml\\n', 'json-pretty', 'key,value', 'out.txt', '-e', '--exit-at-end'],
  ...['{{.Value}}', '{{json .}}\\n', '$' + '{value}', '$key $value\\n', '{value}', 'jsonpath={.value}'],
])('%j -> refused where it would consume the records', (format) => {
  expect(checkFormat({ format })).toContain('has no placeholder')
  expect(() => checkFormat({ format, group: 'g' })).toThrow('would be committed')
  expect(() => checkFormat({ format, queue: 'q' })).toThrow('would be accepted')
})
