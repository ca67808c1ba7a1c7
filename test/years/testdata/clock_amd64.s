#include "textflag.h"

// shiftedClock is called like the C function clock_gettime: DI has the clock, and SI points to the result.
TEXT shiftedClock<>(SB), NOSPLIT|NOFRAME, $0
	ADJSP	$24 // keeps the stack aligned to 16 bytes
	MOVQ	DI, 0(SP)
	MOVQ	SI, 8(SP)
	MOVQ	·kernelClock(SB), AX
	CALL	AX

	MOVQ	·clockShift(SB), DX
	MOVQ	(DX), DX
	CMPL	0(SP), $0 // CLOCK_REALTIME
	JEQ	shift
	SUBQ	·initialShift(SB), DX
shift:
	MOVQ	8(SP), SI
	ADDQ	DX, (SI) // tv_sec
	ADJSP	$-24
	RET

TEXT ·replaceClock(SB), NOSPLIT, $0
	MOVQ	runtime·vdsoClockgettimeSym(SB), AX
	MOVQ	AX, ·kernelClock(SB)
	MOVQ	$shiftedClock<>(SB), AX
	MOVQ	AX, runtime·vdsoClockgettimeSym(SB)
	RET
