/** The range of timestamps in text. */

/**
 * The end of the year 9999 in Unix ms, which is the latest time that RFC 3339 can express. A Redis TTL can reach further.
 * Such an expiry is printed and imported as this time.
 */
export const TIMESTAMP_MS_MAX = 253_402_300_799_999;
