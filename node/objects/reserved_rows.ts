/** Begins the names of data that an owner keeps for itself. Lists omit these rows, and `clear` leaves them. */
export const RESERVED = "\uFFFFdevts/";
