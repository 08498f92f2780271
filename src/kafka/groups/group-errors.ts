import { type ErrorName, VltavaError } from '../../model/errors.ts'
import { KAFKA_ERRORS, type KafkaError, toKafkaError } from '../serving/kafka-errors.ts'

type ErrorSubstitutes = Readonly<Partial<Record<ErrorName, keyof typeof KAFKA_ERRORS>>>

/** `substitutes` replaces error codes that Kafka never sends for this API, on which Java clients fail. */
export function toGroupError(thrown: unknown, substitutes: ErrorSubstitutes = {}): KafkaError {
  const error = toKafkaError(thrown, 'group')
  const name = thrown instanceof VltavaError ? substitutes[thrown.code] : undefined
  return name === undefined ? error : { ...error, errorCode: KAFKA_ERRORS[name] }
}
