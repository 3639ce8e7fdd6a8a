/** The options of `addEventListener`, for which Node's types have no global name. */
export type ListenOptions = Parameters<EventTarget['addEventListener']>[2];
