#include "textflag.h"

// FOLD moves sum forward by the distance whose factors are in X7, and adds next.
#define FOLD(next, sum) \
	MOVOU     next, X5       \
	MOVO      sum, X6        \
	PCLMULQDQ $0x00, X7, sum \
	PCLMULQDQ $0x11, X7, X6  \
	PXOR      X5, sum        \
	PXOR      X6, sum

// func fold(crc uint64, p []byte, factors *[4]uint64) (first, second uint64)
TEXT ·fold(SB), NOSPLIT, $0-56
	MOVQ  crc+0(FP), X4
	MOVQ  p_base+8(FP), SI
	MOVQ  p_len+16(FP), CX
	MOVQ  factors+32(FP), DX
	MOVOU (SI), X0
	MOVOU 16(SI), X1
	MOVOU 32(SI), X2
	MOVOU 48(SI), X3
	PXOR  X4, X0
	MOVOU (DX), X7

four:
	ADDQ $64, SI
	SUBQ $64, CX
	CMPQ CX, $64
	JB   combine
	FOLD((SI), X0)
	FOLD(16(SI), X1)
	FOLD(32(SI), X2)
	FOLD(48(SI), X3)
	JMP  four

combine:
	MOVOU 16(DX), X7
	FOLD(X1, X0)
	FOLD(X2, X0)
	FOLD(X3, X0)

one:
	TESTQ CX, CX
	JZ    done
	FOLD((SI), X0)
	ADDQ  $16, SI
	SUBQ  $16, CX
	JMP   one

done:
	MOVQ   X0, first+40(FP)
	PSRLDQ $8, X0
	MOVQ   X0, second+48(FP)
	RET
