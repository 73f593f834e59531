const TIME = { hour: '2-digit', minute: '2-digit', second: '2-digit', timeZoneName: 'short' } as const;
const SECONDS = new Intl.DateTimeFormat('en-GB', TIME);
const MILLISECONDS = new Intl.DateTimeFormat('en-GB', { ...TIME, fractionalSecondDigits: 3 });
const DAY = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });

function addDate(at: number, time: string): string {
  const day = DAY.format(at);
  const today = DAY.format();
  return day === today ? time : `${day} ${time}`;
}

/** Formats a time in the browser's zone. It names the zone, and the date unless it is today. */
export const formatTime = (at: number): string => addDate(at, SECONDS.format(at));

/** Like `formatTime`, with milliseconds. */
export const formatExactTime = (at: number): string => addDate(at, MILLISECONDS.format(at));
