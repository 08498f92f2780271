// Finds cron patterns that are valid in Vltava, but were probably written for another dialect, such as Quartz or AWS, and mean something
// else here. They are refused. Schedules that are stored already are never checked again.

const SPLIT_STEP = /(?:^| )\* \/\d/

/** Why a pattern must be refused, as a clause; null if it need not be. */
export function findCronMistake(pattern: string): string | null {
  const fields = pattern.trim().split(/\s+/)
  if (fields.length === 6 && (fields[2] === '?' || fields[4] === '?'))
    return 'its "?" stands for the hour or the month, as in a pattern of AWS that ends with the year. Leave out the year, and write weekdays as names such as MON'
  if (SPLIT_STEP.test(fields.join(' '))) return 'the space in "* /" makes two fields. Write a step as "*/5"'
  if (fields.at(-3) === '?' && dependsOnNumbering(fields.at(-1)!))
    return 'its weekday numbers are ambiguous: 1 is Monday in Unix and Spring, but Sunday in Quartz and AWS. Write weekdays as names such as MON-FRI'
  return null
}

/** Quartz has no weekday 0, and 1-7 is every day in both numberings. */
function dependsOnNumbering(weekdays: string): boolean {
  const days = weekdays.replace(/[#/]\d+/g, '')
  return weekdays !== '1-7' && /[1-7]/.test(days) && !/\b0\b/.test(days)
}
