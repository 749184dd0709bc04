/** Is thrown for the wrong input of an operator. The message contains a correction. The dashboard answers it with 400. */
export class UsageError extends TypeError {}
