/** Begins the names of data that an owner keeps for itself. Lists omit these rows, and `clear` leaves them. */
export const RESERVED = "\uFFFFdevts/";

/** Name of the row that says what a key has got from the file of a restore. */
export const RECEIVED = `${RESERVED}received`;

/** Name of the row with the labels of a key. It exists only while the key has rows of the application, or a log. */
export const LABELS = `${RESERVED}labels`;

/** Maximum length of all data of a key in memory, in bytes. A replica gets all of it in one change. */
export const MAX_DATA = 1_073_741_824;
