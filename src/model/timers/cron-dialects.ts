// Finds cron patterns that are valid in Vltava, but were probably written for another dialect, such as Quartz or AWS, and mean something
// else here. A sure mistake is refused, and a possible one gets a warning. Schedules that are stored already are never checked again.

export const AMBIGUOUS_CRON_EVENT = 'cron-pattern-ambiguous'

const SPLIT_STEP = /(?:^| )\* \/\d/
const SPLIT_STEP_ADVICE = 'the space in "* /" makes two fields. Write a step as "*/5"'

/** Why a pattern must be refused, as a clause; null if it need not be. */
export function findCronMistake(pattern: string): string | null {
  const fields = splitFields(pattern)
  if (fields.length === 6 && (fields[2] === '?' || fields[4] === '?'))
    return 'its "?" stands for the hour or the month, as in a pattern of AWS that ends with the year. Leave out the year, and write weekdays as names such as MON'
  // A step with a space, as in "* /5", leaves a bare "*" as a field. For the second, minute or hour, that would multiply the runs.
  return SPLIT_STEP.test(fields.slice(0, -2).join(' ')) ? SPLIT_STEP_ADVICE : null
}

/** The warning for a pattern that is right in one dialect and wrong in another; null if it needs none. */
export function describeCronAmbiguity(pattern: string): string | null {
  const fields = splitFields(pattern)
  const cron = fields.join(' ')
  if (fields.at(-3) === '?' && dependsOnNumbering(fields.at(-1)!))
    return `In the cron pattern "${cron}", weekday 1 is Monday, as in Unix and Spring. In Quartz and AWS it is Sunday, so their patterns run a day late. Write weekdays as names such as MON-FRI.`
  return SPLIT_STEP.test(cron) ? `In the cron pattern "${cron}", ${SPLIT_STEP_ADVICE}.` : null
}

/** Quartz has no weekday 0, and 1-7 is every day in both numberings. */
function dependsOnNumbering(weekdays: string): boolean {
  const days = weekdays.replace(/[#/]\d+/g, '')
  return weekdays !== '1-7' && /[1-7]/.test(days) && !/\b0\b/.test(days)
}

function splitFields(pattern: string): readonly string[] {
  return pattern.trim().split(/\s+/)
}
